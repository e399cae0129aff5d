/* program.h: finds out whether the dynamic linker would preload a library into a program. */
#ifndef HF_DATABASE_PROGRAM_H
#define HF_DATABASE_PROGRAM_H

#include <stdbool.h>

/* Searches for the command as execvp does, and follows the interpreters of scripts. Prints the cause and returns false
 * if preloading cannot work. A program that is absent or unreadable passes. */
bool program_can_preload(const char *command);

#endif
