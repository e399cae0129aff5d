/* probe.c: scripts whose results show whether two builds compute alike. Nodes exchange the hashes in their hellos.
 *
 * A released probe never changes, and neither does its hash (tests/unit/script): nodes of two releases would refuse
 * each other. A later release appends probes, which nodes that lack them ignore. */
#include "script/machine.h"
#include "script/script.h"

#include "base/util.h"

#include <stdio.h>

/* put(...) appends values to the result, numbers with all their bits. */
#define PROLOGUE                                                                                                       \
    "local out = {} "                                                                                                  \
    "local function put(...) "                                                                                         \
    "  for _, v in ipairs{...} do out[#out + 1] = type(v) == 'number' and struct.pack('d', v) or tostring(v) end "     \
    "end "                                                                                                             \
    "local values = {0, 1, -1, 0.1, -2.5, 1798369200.123, 2^31, 2^63, -1e300, 5e-324, 1 / 0, 0 / 0, -(0 / 0)} "
#define EPILOGUE " return table.concat(out, ' ')"

static const char *const probes[] = {
    /* 1: operators, in the interpreter and in the compiler */
    PROLOGUE "for _, a in ipairs(values) do "
             "  for _, b in ipairs(values) do put(a + b, a - b, a * b, a / b, a % b, a ^ b, a < b, a <= b) end "
             "end "
             "put(1 % 0.1, '1' % 0.1, (1798369200 * 1103515245 + 12345) % 2147483647)" EPILOGUE,
    /* 2: functions of math */
    PROLOGUE "for name in ('abs acos asin atan atan2 ceil cos cosh deg exp floor fmod frexp ldexp log log10 max min "
             "modf pow rad sin sinh sqrt tan tanh'):gmatch('%w+') do "
             "  for _, v in ipairs(values) do put(math[name](v, 3)) end "
             "end" EPILOGUE,
    /* 3: conversions, and bytes above 127 */
    PROLOGUE "for _, v in ipairs(values) do "
             "  put(tostring(v), tonumber(tostring(v)), ('%d %x %c %.17g'):format(v, v, v, v), ('abc'):sub(v)) "
             "  put(bit.tobit(v), struct.pack('fL', v, v), cmsgpack.pack(v), pcall(cjson.encode, v)) "
             "end "
             "put(cjson.encode{[2^40] = '\\200'}, cjson.decode('\"\\200\\\\u00e9\"'), 'a' < '\\200') "
             "put(('\\200a'):upper(), ('\\200a'):byte(), ('\\200a'):find('[\\1-\\127]'))" EPILOGUE,
    /* 4: memory, and the order of traversal */
    PROLOGUE "local t = {} "
             "for i = 1, 300 do t[{}], t['key' .. i], t[i / 7] = i, -i, i + 0.5 end "
             "for _, v in pairs(t) do put(v) end "
             "put(collectgarbage('count'), collectgarbage(), collectgarbage('count'))" EPILOGUE,
    /* 5: the address of the memory, which AddressSanitizer moves */
    "return tostring({})",
};

static uint32_t run_probe(unsigned i)
{
    char id[20] = ""; /* in place of a SHA-1 */
    struct script_code code = {.id = hf_slice(id, sizeof id), .text = hf_slice_str(probes[i])};
    struct script_call call = {
        .code = &code, .name = id, .steps_max = SCRIPT_STEPS_DEFAULT, .memory_max = SCRIPT_MEMORY_DEFAULT};
    struct hf_reply reply = {0};
    struct hf_reader in;
    struct hf_slice text;
    uint32_t hash;

    snprintf(id, sizeof id, "probe %u", i + 1);
    (void)script_run(&call, true, &reply); /* an error is a result too */
    in = hf_reader(hf_buf_slice(&reply.buf));
    (void)hf_read_u8(&in);
    text = hf_read_slice(&in);
    hash = hf_crc32c((uint32_t)call.steps, text.ptr, text.len);
    hf_reply_free(&reply);
    return hash;
}

unsigned hf_script_probe(uint32_t *hashes, unsigned n_max)
{
    unsigned n = 0;

    for (; n < sizeof probes / sizeof probes[0] && n < n_max; n++)
        hashes[n] = run_probe(n);
    return n;
}
