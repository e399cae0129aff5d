/* fuzz_script.c: any script with any arguments must end within its budget, return one well-formed value, and return the
 * same value when it runs again. The input is one byte that selects the script, followed by its two arguments separated
 * by a zero byte, or by the script itself. */
#include "fuzz.h"

#include "base/assert.h"
#include "script/machine.h"

#include <string.h>

#define STEPS_MAX 200000u

static const char *const scripts[] = {
    NULL, /* the input */
    "return {string.find(ARGV[1], ARGV[2])}",
    "return {string.gsub(ARGV[1], ARGV[2], '<%0%1>')}",
    "local t = {} for a, b in string.gmatch(ARGV[1], ARGV[2]) do t[#t + 1] = a t[#t + 1] = b end return t",
    "local t = {cmsgpack.unpack(ARGV[1])} return {#t, cmsgpack.pack(unpack(t))}",
    "return {struct.unpack(ARGV[1], ARGV[2])}",
    "return {struct.size(ARGV[1]), struct.pack(ARGV[1], 1, 2, 3, ARGV[2], 4, 5)}",
    "return cjson.encode(cjson.decode(ARGV[1]))",
    "return {loadstring(ARGV[1], ARGV[2])}",
    "return string.format(ARGV[1], ARGV[2], 1, 2.5)",
    "return {tonumber(ARGV[1]), tonumber(ARGV[2], 16), ARGV[1] < ARGV[2], redis.call(ARGV[1], ARGV[2])}",
};
#define N_SCRIPTS (sizeof scripts / sizeof scripts[0])

/* Answers with its words. */
static uint64_t run_command(struct script_call *call, const struct hf_args *words, struct hf_reply *out)
{
    (void)call;
    hf_reply_array(out, words->n);
    for (uint32_t i = 0; i < words->n; i++)
        hf_reply_bulk(out, words->at[i]);
    return words->n;
}

static bool may_run(struct script_call *call, const struct hf_command *row, const struct hf_args *words)
{
    (void)call;
    (void)row;
    return words->n % 2 == 0;
}

static void run(const struct script_code *code, const struct hf_slice args[2], struct hf_reply *out)
{
    struct script_call call = {.code = code,
                               .name = "fuzzed",
                               .args = args,
                               .n_args = 2,
                               .steps_max = STEPS_MAX,
                               .memory_max = SCRIPT_MEMORY_DEFAULT,
                               .now_ms = 1700000000000,
                               .seed = 42,
                               .run = run_command,
                               .may_run = may_run};
    bool is_answered = script_run(&call, true, out);

    HF_ASSERT(hf_reply_is_valid(hf_buf_slice(&out->buf)));
    HF_ASSERT(is_answered == (hf_reply_first_tag(hf_buf_slice(&out->buf)) != HF_REPLY_ERROR));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static uint64_t n_inputs;
    const char *script = size != 0 ? scripts[data[0] % N_SCRIPTS] : "";
    struct hf_slice rest = hf_slice(data + (size != 0), size - (size != 0)), args[2] = {rest};
    uint8_t id[20] = {0};
    struct script_code code = {.id = hf_slice(id, sizeof id), .text = script ? hf_slice_str(script) : rest};
    const uint8_t *zero = rest.len != 0 ? memchr(rest.ptr, 0, rest.len) : NULL;
    struct hf_reply first = {0}, second = {0};

    if (zero) {
        args[0] = hf_slice(rest.ptr, (size_t)(zero - rest.ptr));
        args[1] = hf_slice(zero + 1, rest.len - args[0].len - 1);
    }
    hf_store_u64(id, script ? data != NULL && size != 0 ? data[0] % N_SCRIPTS : 0 : ++n_inputs << 8);
    run(&code, args, &first);
    run(&code, args, &second);
    HF_ASSERT(hf_slice_eq(hf_buf_slice(&first.buf), hf_buf_slice(&second.buf)));
    hf_reply_free(&first);
    hf_reply_free(&second);
    return 0;
}
