/* program.h: finds out whether `holdfast exec` reaches the SQLite of a program. */
#ifndef HF_DATABASE_PROGRAM_H
#define HF_DATABASE_PROGRAM_H

/* `words` is a command line that ends with NULL. Searches for the command as execvp does, and follows the interpreters
 * of scripts and well-known wrappers, such as env. Prints the cause and returns false if preloading cannot work. Prints
 * a warning if the program has its own SQLite. A program that is absent or unreadable passes. */
bool program_check(char *const *words);

#endif
