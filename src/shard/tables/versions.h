/* versions.h: the SQLite versions of the members. A schema that a newer version has written can make the whole database
 * unreadable to an older one, so the member with the oldest version parses a new schema before the leader proposes it.
 * Loop thread only. */
#ifndef HF_TABLES_VERSIONS_H
#define HF_TABLES_VERSIONS_H

#include "consensus/consensus.h"
#include "dialect/dialect.h"

struct hf_versions;

struct hf_versions *hf_versions_open(struct hf_env *env, struct hf_consensus *consensus);
/* Joins the thread. Call it before consensus is closed; later messages are ignored. */
void hf_versions_stop(struct hf_versions *v);
void hf_versions_close(struct hf_versions *v);

/* Asks the members whose version is not known. */
void hf_versions_exchange(struct hf_versions *v);
/* The member may have restarted with another version. */
void hf_versions_on_link_up(struct hf_versions *v, uint64_t member);
void hf_versions_on_message(struct hf_versions *v, uint64_t member, struct hf_slice payload);

/* The version that another member has last announced; 0 = none since this node started. */
uint32_t hf_versions_of(const struct hf_versions *v, uint64_t member);
/* What a new schema may use. A change of the members can take 100 ms to appear. */
struct hf_dialect_members hf_versions_of_voters(struct hf_versions *v);

enum hf_schema_verdict { HF_SCHEMA_ACCEPTED, HF_SCHEMA_PENDING, HF_SCHEMA_REFUSED };

/* Checks a list of schemas (engine/schema.h). Repeat the call with the same id, which must not be 0, while it is
 * pending; another id abandons it. A refusal appends a message to `error`. A member whose version this node has never
 * learned is not considered. */
enum hf_schema_verdict hf_versions_check(struct hf_versions *v, uint64_t id, struct hf_slice schemas,
                                         struct hf_buf *error);

/* For a leader that cannot read the schema: transfers leadership to the connected voter with the newest SQLite, unless
 * that is in progress. Returns false if none has a newer one, or if the last attempt has just failed. */
bool hf_versions_hand_over(struct hf_versions *v);

#endif
