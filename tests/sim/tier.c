/* tier.c: a tier in a directory that all nodes share. */
#include "base/assert.h"
#include "sim/sim.h"

#define DIRECTORY "/tier"

void hf_sim_tier_begin(struct sim *s, uint64_t grace_ms)
{
    struct hf_fs *fs;
    char why[256];

    s->tier.disk = hf_sim_disk_new();
    s->tier.grace_ms = grace_ms;
    hf_sim_disk_be_strict(s->tier.disk, s->seed);
    fs = hf_sim_disk_ops(s->tier.disk);
    if (fs->mkdir(fs, DIRECTORY) != 0)
        HF_UNREACHABLE();
    if (hf_object_store_open(fs, &(struct hf_object_config){.url = DIRECTORY}, &s->tier.objects, why, sizeof why) != 0)
        hf_fatal("%s", why);
}

void hf_sim_tier_free(struct sim *s)
{
    if (s->tier.objects)
        s->tier.objects->close(s->tier.objects);
    hf_sim_disk_free(s->tier.disk);
}

void hf_sim_tier_set_down(struct sim *s, bool is_down)
{
    hf_sim_disk_fail(s->tier.disk, is_down ? HF_SIM_ANY : 0, is_down, HF_E_IO, is_down);
}

/* A name with a part that begins with a dot is that of a temporary file. */
static void count_object(void *data, const char *path, uint64_t size)
{
    (void)size;
    *(unsigned *)data += strstr(path, "/.") == NULL;
}

unsigned hf_sim_tier_count(const struct sim *s)
{
    unsigned n = 0;

    hf_sim_disk_each(s->tier.disk, count_object, &n);
    return n;
}
