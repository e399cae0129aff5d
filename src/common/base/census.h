/* census.h: finds files that another program has deleted or replaced (R920). Writes to such a file still succeed, and
 * are lost at the next start. A process has at most one census, and makes its own changes through the functions below.
 * All functions block on the disk. */
#ifndef HF_BASE_CENSUS_H
#define HF_BASE_CENSUS_H

#include <stddef.h>

/* Like unlink(2) and rename(2). Thread-safe. */
int hf_census_unlink(const char *path);
int hf_census_rename(const char *from, const char *to);

#define HF_CENSUS_DIRS_MAX 3u
/* Adds a directory, which need not exist yet, before the first hf_census_take. The files count whose names match one of
 * `patterns` (fnmatch), a static list that ends with NULL. A directory that is_large is read only after a change. */
void hf_census_add(const char *dir, const char *const *patterns, bool is_large);
/* Compares the files with the previous call. If one is gone, describes it in `why` and returns false. One thread at a
 * time. */
bool hf_census_take(char *why, size_t why_size);
void hf_census_end(void);

#endif
