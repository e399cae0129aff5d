/* coord.h: the command table rows of transactions, sessions, leases, locks, users and followed sources. */
#ifndef HF_COORD_COORD_H
#define HF_COORD_COORD_H

#include "command/command.h"

extern const struct hf_command hf_commands_txn[];
extern const struct hf_command hf_commands_once[];
extern const struct hf_command hf_commands_lease[];
extern const struct hf_command hf_commands_lock[];
extern const struct hf_command hf_commands_user[];
extern const struct hf_command hf_commands_follow[];

/* Skips the watched keys at the start of the payload of HF_OP_EXEC, or the comparisons of HF_OP_TXN, and returns their
 * number. */
uint32_t hf_txn_skip_conditions(uint16_t op, struct hf_reader *in);
/* Reports whether a list of commands in such a payload begins with HF_OP_ATOMIC. */
bool hf_txn_is_atomic(struct hf_reader list);

/* Parses the arguments of HF.LEASE LIST or HF.SESSION LIST. Returns false with the error in err. */
bool hf_lifetime_parse_list(const struct hf_args *args, uint64_t *from, uint32_t *count, struct hf_reply *err);

/* Appends lines for INFO about the followed sources, if there are any. */
void hf_follow_print_info(const struct hf_read_ctx *cx, struct hf_buf *text);

/* Rows that clients cannot name (hf_command_internal). */
extern const struct hf_command hf_commands_internal_txn[];
extern const struct hf_command hf_commands_internal_user[];
extern const struct hf_command hf_commands_internal_lease[];

/* SCRAM verifiers. `_verifiers user` returns a bulk string with the user's salt and verifiers, newest first, or an
 * empty one. `_verifiers-add user bytes` adds those in such a string whose passwords the user has; with another salt
 * they replace the old ones. */
#define HF_COMMAND_VERIFIERS     "_verifiers"
#define HF_COMMAND_VERIFIERS_ADD "_verifiers-add"
#define HF_VERIFIER_SALT_BYTES   16u
#define HF_VERIFIERS_MAX         16u /* of one user; a further one displaces the oldest */
struct hf_verifier {
    uint8_t hash[64];                         /* of the password, as from hf_acl_hash */
    uint8_t sha_256[2 * 32], sha_512[2 * 64]; /* each: the stored key and the server key */
};

#endif
