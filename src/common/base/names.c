/* names.c: a ring of ids and names. It also keeps former members, because messages report their removal. */
#include "base/names.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#define NAMES_MAX 64u

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct {
    bool is_enabled;
    unsigned next;
    uint64_t ids[NAMES_MAX];
    char names[NAMES_MAX][HF_LABEL_BYTES];
} table;

static unsigned find(uint64_t id)
{
    unsigned i = 0;

    while (i < NAMES_MAX && table.ids[i] != id)
        i++;
    return i;
}

void hf_names_reset(void)
{
    pthread_mutex_lock(&lock);
    memset(&table, 0, sizeof table);
    table.is_enabled = true;
    pthread_mutex_unlock(&lock);
}

void hf_names_set(uint64_t id, const char *name)
{
    char digits[24];

    snprintf(digits, sizeof digits, "%" PRIu64, id);
    pthread_mutex_lock(&lock);
    if (table.is_enabled && id != 0) {
        unsigned i = find(id) < NAMES_MAX ? find(id) : table.next++ % NAMES_MAX;

        table.ids[i] = id;
        snprintf(table.names[i], sizeof table.names[i], "%s", strcmp(name, digits) != 0 ? name : "");
    }
    pthread_mutex_unlock(&lock);
}

const char *hf_node_name(uint64_t id, char out[HF_LABEL_BYTES])
{
    unsigned i;

    pthread_mutex_lock(&lock);
    i = find(id);
    snprintf(out, HF_LABEL_BYTES, "%s", i < NAMES_MAX ? table.names[i] : "");
    pthread_mutex_unlock(&lock);
    return out;
}

const char *hf_node_label(uint64_t id, char out[HF_LABEL_BYTES])
{
    char name[HF_LABEL_BYTES];

    if (*hf_node_name(id, name) == 0)
        snprintf(out, HF_LABEL_BYTES, "%" PRIu64, id);
    else /* a name of digits is a former id */
        snprintf(out, HF_LABEL_BYTES, "%" PRIu64 " (%s%.64s)", id, name[strspn(name, "0123456789")] ? "" : "name ",
                 name);
    return out;
}
