/* objects.h: the rows of sqlite_schema, read from pages that may be malformed, and the differences between two schemas.
 * It does not use SQLite. The errors are those of overlay_read, and HF_E_INVALID for malformed pages or rows. */
#ifndef HF_ENGINE_OBJECTS_H
#define HF_ENGINE_OBJECTS_H

#include "engine/overlay.h"
#include "pipeline/summary.h"

#define OBJECTS_BYTES_MAX (16u << 20) /* of all rows */

enum object_kind { OBJECT_TABLE, OBJECT_VIEW, OBJECT_INDEX, OBJECT_TRIGGER };

struct object {
    enum object_kind kind;
    struct hf_slice name, table, sql; /* the index of a constraint has no text */
    uint32_t root;
    uint64_t rowid;
};

/* Zeroed: an empty schema. */
struct objects {
    struct hf_buf rows; /* equal exactly if the schemas are */
    struct object *at;  /* sorted for objects_find; NULL before objects_parse */
    size_t n;
    uint32_t n_pages; /* of the database */
};

/* Replaces `numbers` with the u32 numbers of the pages that hold the schema of the base. */
HF_MUST_CHECK int objects_list_pages(struct overlay *o, struct hf_buf *numbers);
/* Reports whether the current tree of the schema is malformed, for example because it repeats pages or rows. An error
 * of the source does not count. */
bool objects_are_malformed(struct overlay *o);
/* Reads the rows of the base or of the current state, and appends the numbers of their pages to `numbers` unless that
 * is NULL. Returns HF_E_LIMIT if they are too large. After an error, *out is empty. */
HF_MUST_CHECK int objects_read(struct overlay *o, bool is_base, struct objects *out, struct hf_buf *numbers);
/* The functions below need this, except for objects_narrow. Returns false and empties *all if it is malformed. */
bool objects_parse(struct objects *all);
/* Succeeds if `after` only appends a few rows to `before`, which must be well-formed. The results are parsed, and have
 * only the new objects and those that can affect or conflict with them. The caller frees them in any case. */
bool objects_narrow(const struct objects *before, const struct objects *after, struct objects *kept_before,
                    struct objects *kept_after);
void objects_free(struct objects *all);
/* Triggers have a namespace of their own. Returns NULL if there is no such object. */
const struct object *objects_find(const struct objects *all, struct hf_slice name, bool is_trigger);

/* objects_diff.c */

/* Returns NULL, or a new object that no statement could have created here, and the reason. */
const struct object *objects_find_forbidden(const struct objects *before, const struct objects *after,
                                            const char **reason);
/* Adds a statement for each object that differs. */
void objects_summarize(const struct objects *before, const struct objects *after, struct hf_summary *summary);
/* Appends the events of pipeline/schema_events.h. */
void objects_put_events(const struct objects *before, const struct objects *after, struct hf_buf *events);

#endif
