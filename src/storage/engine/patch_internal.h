/* patch_internal.h: declarations shared by the parts of patch.h.
 *
 *   patch.c         the pages, the header and the size
 *   patch_schema.c  the checks of a changed schema
 *   patch_added.c   their shortcut if it only has new objects
 *   patch_tables.c  the names of the changed tables */
#ifndef HF_ENGINE_PATCH_INTERNAL_H
#define HF_ENGINE_PATCH_INTERNAL_H

#include "engine/patch.h"

struct objects;

struct patch_tables {
    struct hf_buf written;      /* u32 numbers of pages */
    struct hf_buf trees, names; /* of the schema with this cookie */
    uint32_t cookie;
    struct hf_buf summary;
};

/* In the engine. */
struct patch {
    uint32_t n_parts; /* of the open transaction; 0 if there is none */
    bool is_untaken;  /* one has committed */
    /* The u32 numbers of the pages of the schema in the state with this sum; empty if they are not known. */
    struct hf_buf schema_pages;
    struct hf_pages_sum schema_sum;
    uint64_t schema_bytes; /* at least the memory of that schema in SQLite; 0 unless it is known to load */
    bool is_partly_loaded; /* the last commit has left no connection, and has appended its own taken_schemas */
    struct patch_tables tables;
};

/* One call. */
struct patching {
    struct hf_engine *e;
    struct hf_patch_result *result;
    bool changes_cookie;
    bool may_change_schema; /* judging by page 1 */
};

/* These set the result and return false. `err` is from the overlay. */
__attribute__((format(printf, 3, 4))) bool patch_refuse(struct patching *p, int rc, const char *format, ...);
bool patch_fail(struct patching *p, int err);
bool patch_fail_as_vfs(struct patching *p);

/* Call it before a commit. It makes schema_pages and schema_bytes those of the base. */
void patch_recall_schema(struct hf_engine *e);
bool patch_is_schema_page(const struct hf_engine *e, uint32_t number);
/* Opens a new connection, which loads the schema within the caller's limits. Returns SQLite's result code. */
int patch_open_anew(struct hf_engine *e);
/* The memory of the schema that it has loaded, but at least 1. */
uint64_t patch_schema_bytes(const struct hf_engine *e);
/* Returns true if the schema is acceptable, and then narrows and parses both. Otherwise it has decided nothing. */
bool patch_load_added(struct hf_engine *e, struct objects *before, struct objects *after);
/* Call it after the transaction has committed in the overlay. It adds the summary and the events of a new schema. */
bool patch_check_schema(struct patching *p);
/* Call it for each page that the client changes. */
void patch_tables_note(struct hf_engine *e, uint32_t number);
/* Appends the tables of these pages to `summary`. `cookie` is that of the current schema. */
void patch_tables_summarize(struct hf_engine *e, uint32_t cookie);
void patch_tables_free(struct patch_tables *t);
/* Completes the change of a commit. */
void patch_take(struct hf_engine *e, struct hf_engine_change *change);

#endif
