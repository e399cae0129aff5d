/* fuzz_acl.c: ACL files. The users parsed from a file must be unchanged after they are written and parsed again. The
 * input is also decoded as the record of a tenant. */
#include "fuzz.h"

#include "acl/binding.h"
#include "base/assert.h"
#include "local/local.h"

/* The text of a user is what the state keeps: it comes back as it is. */
static void check_user(struct hf_slice name, struct hf_slice text, struct hf_buf *file)
{
    struct hf_acl_user *u = hf_acl_user_parse(text);
    struct hf_buf second = {0};

    hf_acl_user_describe(u, &second);
    HF_ASSERT(hf_slice_eq(text, hf_buf_slice(&second)));
    HF_ASSERT(hf_slice_eq(hf_binding_tenant(text), hf_acl_user_tenant(u)));
    hf_buf_put(file, "user ", 5);
    hf_buf_put(file, name.ptr, name.len);
    hf_buf_put(file, " ", 1);
    hf_buf_put(file, text.ptr, text.len);
    hf_buf_put(file, "\n", 1);
    hf_acl_user_free(u);
    hf_buf_free(&second);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hf_buf users = {0}, again = {0}, file = {0}, error = {0};
    struct hf_reader in;

    (void)hf_tenant_record_decode(hf_slice(data, size), &(struct hf_tenant_record){0});
    hf_commands_init();
    if (hf_acl_file_read(hf_slice(data, size), &users, &error)) {
        in = hf_reader(hf_buf_slice(&users));
        while (hf_reader_left(&in) != 0) {
            struct hf_slice name = hf_read_slice(&in);

            check_user(name, hf_read_slice(&in), &file);
        }
        HF_ASSERT(!in.failed);
        HF_ASSERT(hf_acl_file_read(hf_buf_slice(&file), &again, &error));
        HF_ASSERT(hf_slice_eq(hf_buf_slice(&users), hf_buf_slice(&again)));
    } else {
        HF_ASSERT(error.len != 0);
    }
    hf_buf_free(&users);
    hf_buf_free(&again);
    hf_buf_free(&file);
    hf_buf_free(&error);
    return 0;
}
