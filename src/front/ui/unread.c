/* unread.c: see unread.h. */
#include "ui/unread.h"

#include "base/assert.h"
#include "base/mem.h"

#include <pthread.h>

struct hf_ui_unread {
    struct hf_ui_unread *next;
    struct hf_account account;
    char address[HF_ADMIN_ADDRESS_BYTES];
    size_t bytes;
    struct hf_admin_request *request; /* NULL after its end; protected by `lock` */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* HTTP thread. */
static void on_end(void *data)
{
    struct hf_ui_unread *u = data;

    pthread_mutex_lock(&lock);
    u->request = NULL;
    pthread_mutex_unlock(&lock);
}

static bool has_ended(const struct hf_ui_unread *u)
{
    bool is_null;

    pthread_mutex_lock(&lock);
    is_null = u->request == NULL;
    pthread_mutex_unlock(&lock);
    return is_null;
}

static size_t measure(struct hf_account *a)
{
    const struct hf_ui_unread *u = HF_CONTAINER_OF(a, struct hf_ui_unread, account);

    return has_ended(u) ? 0 : u->bytes;
}

static void evict(struct hf_account *a)
{
    struct hf_ui_unread *u = HF_CONTAINER_OF(a, struct hf_ui_unread, account);

    pthread_mutex_lock(&lock);
    if (u->request != NULL)
        hf_admin_abort(u->request);
    pthread_mutex_unlock(&lock);
}

void hf_ui_unread_answer(struct hf_ui_unread **list, struct hf_clients *clients, struct hf_admin_request *request,
                         struct hf_admin_answer *answer)
{
    static const struct hf_account_ops ops = {.protocol = "http", .measure = measure, .evict = evict};
    struct hf_ui_unread *u = hf_malloc(sizeof *u);

    hf_ui_unread_sweep(list);
    *u = (struct hf_ui_unread){.next = *list, .bytes = answer->body.len, .request = request};
    *list = u;
    memcpy(u->address, request->address, sizeof u->address);
    hf_account_open(&u->account, clients, &ops, u->address);
    hf_account_update(&u->account);
    answer->on_end = on_end;
    answer->data = u;
    hf_admin_answer(request, answer);
}

void hf_ui_unread_sweep(struct hf_ui_unread **list)
{
    while (*list != NULL) {
        struct hf_ui_unread *u = *list;

        if (!has_ended(u)) {
            list = &u->next;
            continue;
        }
        *list = u->next;
        hf_account_close(&u->account);
        hf_free(u);
    }
}
