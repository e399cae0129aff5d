/* complaints.h: interprets the rows of PRAGMA integrity_check, as SQLite 3.40 to 3.54 word them. Names can contain any
 * text, so only the words before the first name identify a complaint. Thread-safe. */
#ifndef HF_DIALECT_COMPLAINTS_H
#define HF_DIALECT_COMPLAINTS_H

/* The check of one table ends after this number of complaints, and accepts no other limit. */
#define HF_COMPLAINTS_DEFAULT_MAX 100u
/* The largest limit for the check of a database. With it, a node omits harmless complaints beyond the default limit. */
#define HF_COMPLAINTS_ALL "2147483647"

/* False for "ok", and for a value that violates its column's type or a CHECK. SQLite itself stores such values, or
 * another version has accepted them, and they affect no index. True for an unknown complaint. */
bool hf_complaint_is_damage(const char *complaint);
/* Whether it reports malformed B-trees. That complaint precedes all others. */
bool hf_complaint_is_about_trees(const char *complaint);
/* Whether it reports a fault in the entries of this index. */
bool hf_complaint_is_about_index(const char *complaint, const char *index);
/* Whether it reports damage in the rows of this table. */
bool hf_complaint_is_about_rows(const char *complaint, const char *table);
/* The number of complaints after which the check of this table may have ended early. */
unsigned hf_complaints_max(const char *table);

#endif
