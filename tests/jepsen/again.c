/* again.c: checks, draws and exports saved histories, from earlier runs or from other sources. */
#include "jepsen/run.h"

#include "base/mem.h"

#include <stdio.h>

static bool read_file(const char *path, struct hf_buf *out)
{
    FILE *f = fopen(path, "r");
    size_t n;

    if (!f)
        return false;
    while ((n = fread(hf_buf_reserve(out, 1 << 16), 1, 1 << 16, f)) > 0)
        out->len += n;
    fclose(f);
    return true;
}

static bool load_history(const char *path, struct hj_history *h)
{
    struct hf_buf text = {0};
    char *problem = NULL;
    bool ok;

    hj_history_init(h, "");
    ok = read_file(path, &text);
    if (!ok)
        fprintf(stderr, "holdfast-jepsen: cannot read %s\n", path);
    else if (!hj_read_text(h, (const char *)text.data, text.len, &problem)) {
        fprintf(stderr, "holdfast-jepsen: %s: %s\n", path, problem);
        ok = false;
    }
    hf_free(problem);
    hf_buf_free(&text);
    return ok;
}

int hj_check_files(int n, char **paths)
{
    int code = HJ_EXIT_VALID;

    for (int i = 0; i < n; i++) {
        struct hj_history h;
        struct hj_verdict v = {0};
        bool is_read = load_history(paths[i], &h);

        if (is_read && hj_check(&h, &v)) {
            hj_print_verdict(stdout, h.workload, &h, &v);
            if (v.result == HJ_INVALID || (v.result == HJ_UNDECIDED && code == HJ_EXIT_VALID))
                code = v.result == HJ_INVALID ? HJ_EXIT_INVALID : HJ_EXIT_UNDECIDED;
        } else {
            if (is_read)
                fprintf(stderr, "holdfast-jepsen: %s: there is no checker for '%s'\n", paths[i], h.workload);
            code = HJ_EXIT_BROKEN;
        }
        hj_verdict_free(&v);
        hj_history_free(&h);
    }
    return code;
}

int hj_print_edn(const char *path, const char *key)
{
    struct hj_history h;
    struct hf_buf out = {0};
    int code = HJ_EXIT_BROKEN;

    if (load_history(path, &h)) {
        hj_write_edn(&h, key, &out);
        fwrite(out.data, 1, out.len, stdout);
        code = HJ_EXIT_VALID;
    }
    hf_buf_free(&out);
    hj_history_free(&h);
    return code;
}

int hj_draw_files(int n, char **paths)
{
    struct hj_history all[HJ_W_COUNT];
    struct hj_outcome_of_run r = {.troubles = "", .setting = "drawn from histories"};
    struct hf_buf page = {0};
    int code = HJ_EXIT_BROKEN;

    while ((int)r.n < n && r.n < HJ_W_COUNT && load_history(paths[r.n], &all[r.n])) {
        r.histories[r.n] = &all[r.n];
        r.n++;
    }
    if ((int)r.n == n) {
        hj_judge(&r, HJ_RECOVER_S);
        hj_report_html(&r, &page);
        fwrite(page.data, 1, page.len, stdout);
        code = HJ_EXIT_VALID;
    }
    for (uint32_t i = 0; i < r.n; i++)
        hj_history_free(&all[i]);
    hj_outcome_free(&r);
    hf_buf_free(&page);
    return code;
}
