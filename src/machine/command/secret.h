/* secret.h: decides which words of a command are secret, from the member `secret` of its row. Whatever shows or keeps
 * the words of a command asks here: MONITOR, the slow log, the histories of the shell and of the page, and the command
 * line of the tool. */
#ifndef HF_COMMAND_SECRET_H
#define HF_COMMAND_SECRET_H

#include "base/secret.h"
#include "value/value.h"

/* Supplies the decision about settings, whose table is in a higher layer. Without it, all settings are secret. Call it
 * before other threads start. */
void hf_command_set_secrecy(enum hf_secrecy (*of_setting)(struct hf_slice name, struct hf_slice value));

/* Returns the position of the first word that may be secret, or words->n. All later words count as secret too, because
 * a missing or extra word moves a password. The command need not be valid. All arguments of an unknown command or
 * subcommand are secret: it may be a misspelled AUTH, or one of Redis or of a later release. Any thread. */
uint32_t hf_command_first_secret(const struct hf_args *words);

#endif
