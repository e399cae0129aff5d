/* variables.h: the variables of a program that may clear its environment. hf_reach_variable and
 * hf_reach_read_variables in reach.h follow the same rule. Any thread. */
#ifndef HF_REACH_VARIABLES_H
#define HF_REACH_VARIABLES_H

/* Copies the variables. Only the SQLite extension calls it, once, as it is loaded. */
void hf_reach_keep_variables(void);
/* Returns the copied value, or NULL. */
const char *hf_reach_kept_variable(const char *name);
/* The library reads every variable this way. One that is not set has its kept value if the environment has been
 * cleared, and has no server or login of its own now. */
const char *hf_reach_getenv(const char *name);

#endif
