/* export_rdb.c: see export_rdb.h. */
#include "data/export_rdb.h"

#include "base/log.h"
#include "local/local.h"
#include "tool/tools.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <unistd.h>

struct output {
    const struct hf_export *e;
    int fd, error;
    struct hf_tool_progress progress;
};

static int write_bytes(void *data, struct hf_slice bytes)
{
    struct output *o = data;

    for (size_t at = 0; o->fd >= 0 && at < bytes.len && !hf_tool_is_stopped();) {
        ssize_t n = write(o->fd, bytes.ptr + at, bytes.len - at);

        if (n >= 0) {
            at += (size_t)n;
        } else if (errno == EAGAIN) { /* inherited in non-blocking mode */
            (void)poll(&(struct pollfd){.fd = o->fd, .events = POLLOUT}, 1, -1);
        } else if (errno != EINTR) {
            o->error = errno;
            return HF_E_IO;
        }
    }
    hf_tool_progress_step(&o->progress, o->e->keys);
    return hf_tool_is_stopped() ? HF_E_CANCELED : 0;
}

bool export_report_losses(const struct hf_export *e, bool has_target)
{
    struct hf_buf out = {0};
    bool has_loss = false;

    for (enum hf_export_loss loss = 0; loss < HF_LOSSES; loss++) {
        if (e->losses[loss].n == 0)
            continue;
        has_loss |= loss != HF_LOSS_PORTABILITY || !has_target; /* the target itself loads such values */
        hf_buf_printf(&out, "%s  ", out.len == 0 ? "holdfast: this RDB format cannot represent:\n" : "");
        hf_export_describe_loss(e, loss, &out);
        hf_buf_put_u8(&out, '\n');
    }
    if (out.len != 0)
        fwrite(out.data, 1, out.len, stderr);
    hf_buf_free(&out);
    return has_loss;
}

bool export_write_rdb(struct hf_export *e, struct hf_show *show, int fd, const char *name, bool is_quiet)
{
    struct output o = {.e = e, .fd = fd};
    char why[HF_WHY_BYTES];
    const char *reason = why;
    int rc;

    hf_commands_init();
    hf_log_silence(true); /* the store would log the error that is printed below */
    e->data = &o;
    e->write = write_bytes;
    hf_tool_progress_begin(&o.progress, "exporting", e->keys + hf_show_info(show)->meta.keys, false, is_quiet);
    o.progress.unit = "keys";
    rc = hf_export_rdb(e, hf_show_store(show));
    hf_tool_progress_end(&o.progress);
    e->data = NULL;
    if (o.error != 0) {
        hf_tool_error("cannot write %s: %s", name, strerror_r(o.error, why, sizeof why));
    } else if (rc == HF_E_CANCELED) {
        hf_tool_error("stopped");
    } else if (hf_show_check_unchanged(show, why, sizeof why) != 0 ||
               hf_store_error(hf_show_store(show), &reason) != 0) {
        hf_tool_error("the export failed: %s", reason);
    } else {
        return true;
    }
    return false;
}

struct merging {
    struct hf_export *e;
    int fd;
    const char *name;
    bool is_quiet;
    uint64_t index;
};

static bool write_shard(void *data, const struct hf_state_part *part)
{
    struct merging *m = data;

    m->e->follows_shard = !part->is_first;
    m->e->precedes_shard = !part->is_last;
    m->index = part->index;
    return export_write_rdb(m->e, part->show, m->fd, m->name, m->is_quiet);
}

bool export_write_rdb_of_shards(struct hf_export *e, const struct hf_state_input *in, int fd, const char *name,
                                uint64_t *index)
{
    struct merging m = {e, fd, name, in->from.is_quiet, 0};
    int code = hf_tool_visit_states(in, true, write_shard, &m);

    *index = m.index;
    return code == HF_TOOL_OK;
}

void export_put_rdb_counts(const struct hf_export *e, struct hf_buf *out)
{
    static const char *const releases[] = {[HF_RDB_REDIS_7_2] = "Redis 7.2 or Valkey",
                                           [HF_RDB_VALKEY_9] = "Valkey 9",
                                           [HF_RDB_REDIS_7_4] = "Redis 7.4",
                                           [HF_RDB_REDIS_8_6] = "Redis 8.6",
                                           [HF_RDB_REDIS_8_8] = "Redis 8.8"};

    hf_buf_printf(out, ", %" PRIu64 " key%s", e->keys, e->keys == 1 ? "" : "s");
    if (e->libraries != 0)
        hf_buf_printf(out, ", %" PRIu64 " function librar%s", e->libraries, e->libraries == 1 ? "y" : "ies");
    if (e->target.format != HF_RDB_REDIS_7_0)
        hf_buf_printf(out, "; it needs at least %s", releases[e->target.format]);
}

void export_add_rdb_counts(const struct hf_export *e, json_t *result)
{
    json_t *losses = json_object();

    for (enum hf_export_loss loss = 0; loss < HF_LOSSES; loss++)
        HF_JSON_ADD(losses, JSON(hf_export_loss_name(loss), e->losses[loss].n));
    HF_JSON_ADD(result, JSON("keys", e->keys), JSON("libraries", e->libraries), JSON("losses", losses));
}
