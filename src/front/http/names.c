/* names.c: see names.h. */
#include "http/names.h"

#include "base/util.h"
#include "http/http.h"

/* Its labels `name` and `machine` describe a node. In another metric, they could describe anything. */
#define PLACEMENT "holdfast_shard_info{"

/* No client can choose a value of these labels: they are words of the program, numbers, or the names of nodes. */
static bool is_harmless(struct hf_slice label)
{
    static const char *const labels[] = {"le",        "cmd",       "activity", "api",     "cause", "certificate",
                                         "channel",   "direction", "duty",     "command", "kind",  "member",
                                         "operation", "result",    "setting",  "shard",   "slot",  "thread",
                                         "version",   "word",      "state",    "owner"};

    for (size_t i = 0; i < sizeof labels / sizeof labels[0]; i++)
        if (hf_slice_eq(label, hf_slice_str(labels[i])))
            return true;
    return false;
}

/* A series is `metric{label="value",label="value"} number`. No value contains a quote. */
static bool is_public(struct hf_slice line)
{
    if (hf_has_prefix_str(line, "#") || hf_has_prefix_str(line, PLACEMENT))
        return true;
    (void)hf_http_cut(&line, '{');
    while (line.len != 0 && line.ptr[0] != '}') {
        if (line.ptr[0] == ',')
            (void)hf_http_cut(&line, ',');
        if (!is_harmless(hf_http_cut(&line, '=')))
            return false;
        (void)hf_http_cut(&line, '"');
        (void)hf_http_cut(&line, '"');
    }
    return true;
}

void hf_http_omit_names(struct hf_slice metrics, struct hf_buf *out)
{
    while (metrics.len != 0) {
        struct hf_slice line = hf_http_cut(&metrics, '\n');

        if (!is_public(line))
            continue;
        hf_buf_put(out, line.ptr, line.len);
        hf_buf_put_u8(out, '\n');
    }
}
