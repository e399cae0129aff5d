/* conceal.h: decides which values of settings are secret, from the types SECRET and URL in their rows, and keeps such
 * values off the command line of a node, which every user of the machine can read. */
#ifndef HF_CONFIG_CONCEAL_H
#define HF_CONFIG_CONCEAL_H

#include "base/secret.h"

/* For a name that CONFIG SET accepts. Any thread. */
enum hf_secrecy hf_config_secrecy(struct hf_slice name, struct hf_slice value);

/* Moves the flags with secret values from the command line of a node to the environment of this process, where
 * hf_config_load gives them the precedence of flags, also in a program that this process starts. Overwrites the secrets
 * in argv. Returns the other arguments, borrowed and followed by NULL, in an array that the caller frees. Call it
 * before other threads start. */
char **hf_config_move_secrets(char **argv, int *argc);

#endif
