/* export.c: `holdfast export`, which writes the keys of a backup or a database file to an ordinary SQLite database.
 * Like a backup, the output is named FILE.part until it is complete. */
#include "data/state_file.h"

#include "base/json.h"
#include "base/mem.h"
#include "tool/options.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

static void print_help(void)
{
    printf("usage: holdfast export FILE|ARCHIVE --out PLAIN.db [options]\n\n"
           "Writes the keys in FILE, a backup or the database (state-N.db) of a stopped node, or those at a moment\n"
           "of ARCHIVE, to an ordinary SQLite database with indexes and the tables that `holdfast sql --help` lists.\n"
           "The input is not modified.\n\n"
           "      --out PLAIN.db          the new file; it is named PLAIN.db.part until it is complete\n"
           "      --force                 replace PLAIN.db if it exists\n"
           "      --tmp DIR               directory for unpacking a backup (default: next to it), for replaying an\n"
           "                              archive (default: $TMPDIR or /var/tmp), and for sorting\n"
           "      --quiet                 do not show progress\n"
           "      --json                  print the result as JSON\n\n");
    hf_tool_print_archive_help();
    printf("Exit status: 0 success; 1 failure, and PLAIN.db was not created; 2 invalid usage.\n");
}

static void tell_errno(const char *what, const char *path)
{
    char reason[128];

    fprintf(stderr, "holdfast: %s %s: %s\n", what, path, strerror_r(errno, reason, sizeof reason));
}

/* An empty file of this name for this process alone. Another process that had it may have given it its final name
 * between opening and locking: then it is not ours to empty. -1: said why not. */
static int open_part(const char *part)
{
    struct stat ours, named;
    bool is_named = false;
    int fd = -1;

    while (!is_named) {
        if (fd >= 0)
            close(fd);
        fd = open(part, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
        if (fd < 0) {
            tell_errno("cannot create", part);
            return -1;
        }
        if (flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
            fprintf(stderr, "holdfast: %s is being written by another process\n", part);
            close(fd);
            return -1;
        }
        is_named = fstat(fd, &ours) == 0 && (stat(part, &named) != 0 || named.st_ino == ours.st_ino);
    }
    if (ftruncate(fd, 0) == 0)
        return fd;
    tell_errno("cannot empty", part);
    close(fd);
    return -1;
}

struct watch {
    struct hf_tool_progress progress;
    enum hf_show_stage stage;
    bool is_quiet;
};

static bool show_rows(void *data, enum hf_show_stage stage, uint64_t done, uint64_t total)
{
    struct watch *w = data;

    if (stage != w->stage) {
        hf_tool_progress_end(&w->progress);
        hf_tool_progress_begin(&w->progress, "indexing", total, false, w->is_quiet);
        w->stage = stage;
    }
    w->progress.total = total;
    hf_tool_progress_step(&w->progress, done);
    return !hf_tool_is_stopped();
}

struct plan {
    struct hf_state_input in;
    const char *out;
    bool replace;
};

/* `part` stays only when it is complete: then just its name is wrong. */
static bool write_file(const struct plan *plan, struct hf_show *show, const char *part, int fd, uint64_t *bytes)
{
    struct watch w = {.stage = HF_SHOW_WRITING, .is_quiet = plan->in.from.is_quiet};
    struct stat st;
    char why[1024] = "";
    int rc;

    hf_tool_catch_signals();
    hf_tool_progress_begin(&w.progress, "exporting", 0, false, plan->in.from.is_quiet);
    rc = hf_show_export(show, part, show_rows, &w, why, sizeof why);
    hf_tool_progress_end(&w.progress);
    if (rc != 0) {
        fprintf(stderr, "holdfast: %s%s\n",
                hf_tool_is_stopped() ? "stopped" : "the export failed: ", hf_tool_is_stopped() ? "" : why);
        hf_tool_remove_database(part);
        return false;
    }
    if (fsync(fd) != 0 || fstat(fd, &st) != 0) {
        tell_errno("cannot sync", part);
        hf_tool_remove_database(part);
        return false;
    }
    *bytes = (uint64_t)st.st_size;
    rc = hf_tool_give_name(part, fd, plan->out, plan->replace, why, sizeof why);
    if (rc != 0)
        fprintf(stderr, "holdfast: %s\n", why);
    return rc == 0;
}

static void print_result(const struct hf_tool *tool, const struct plan *plan, uint64_t index, uint64_t bytes)
{
    struct hf_buf out = {0};
    char size[32];

    if (tool->style == HF_TOOL_JSON) {
        hf_buf_printf(&out, "{");
        hf_json_member(&out, "file", plan->out, HF_JSON_TOOL);
        hf_buf_printf(&out, ",\"index\":%" PRIu64 ",\"bytes\":%" PRIu64 "}\n", index, bytes);
    } else {
        hf_tool_format_bytes(size, sizeof size, bytes);
        hf_buf_printf(&out, "%s: the state at index %" PRIu64 ", %s\n", plan->out, index, size);
    }
    fwrite(out.data, 1, out.len, stdout);
    hf_buf_free(&out);
}

static int run(const struct hf_tool *tool, const struct plan *plan)
{
    struct stat from, to;
    struct hf_show *show;
    uint64_t index, bytes = 0;
    char *part;
    bool is_done = false;
    int fd, code;

    if (stat(plan->in.from.archive, &from) == 0 && stat(plan->out, &to) == 0 && from.st_ino == to.st_ino &&
        from.st_dev == to.st_dev) {
        fprintf(stderr, "holdfast: %s is the file to read: name another one\n", plan->out);
        return HF_TOOL_FAILED;
    }
    if (!hf_tool_may_write(plan->out, plan->replace))
        return HF_TOOL_FAILED;
    code = hf_tool_open_state(&plan->in, &show);
    if (code != HF_TOOL_OK)
        return code;
    index = hf_show_info(show)->meta.applied_index;
    part = hf_asprintf("%s.part", plan->out);
    fd = open_part(part);
    if (fd >= 0) {
        is_done = write_file(plan, show, part, fd, &bytes);
        close(fd);
    }
    hf_show_close(show);
    hf_free(part);
    if (is_done)
        print_result(tool, plan, index, bytes);
    return is_done ? HF_TOOL_OK : HF_TOOL_FAILED;
}

int hf_tool_export(struct hf_tool *tool, int argc, char **argv)
{
    struct plan plan = {0};
    const struct hf_option options[] = {
        {"--out", .text = &plan.out},
        HF_STATE_INPUT_OPTIONS(&plan.in),
        {"--force", .flag = &plan.replace},
        {0},
    };
    int code;

    if (!hf_options_parse(tool, options, argc, argv, print_help, &plan.in.from.archive, 1, &code))
        return code;
    if (!plan.in.from.archive || !plan.out) {
        fprintf(stderr, "usage: holdfast export FILE|ARCHIVE --out PLAIN.db (see --help)\n");
        return HF_TOOL_USAGE;
    }
    return run(tool, &plan);
}
