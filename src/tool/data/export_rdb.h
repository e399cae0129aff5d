/* export_rdb.h: the output of `holdfast export --rdb`. */
#ifndef HF_DATA_EXPORT_RDB_H
#define HF_DATA_EXPORT_RDB_H

#include "data/state_file.h"
#include "export/export.h"
#include "tool/json.h"

/* Writes `e` to fd, which `name` describes in messages, or with -1 nowhere. Prints an error and returns false. */
bool export_write_rdb(struct hf_export *e, struct hf_show *show, int fd, const char *name, bool is_quiet);
/* The same for all shards of a backup or an archive, which are opened one at a time. Sets *index to that of the last.
 */
bool export_write_rdb_of_shards(struct hf_export *e, const struct hf_state_input *in, int fd, const char *name,
                                uint64_t *index);
/* Prints what the file lacks, and returns whether there is a loss. */
bool export_report_losses(const struct hf_export *e, bool has_target);
/* These add the counts of `e` to the result. */
void export_put_rdb_counts(const struct hf_export *e, struct hf_buf *out);
void export_add_rdb_counts(const struct hf_export *e, json_t *result);

#endif
