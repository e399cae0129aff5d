/* offline_internal.h: what the offline functions share, mainly reading a data directory without changing it. */
#ifndef HF_DATADIR_OFFLINE_INTERNAL_H
#define HF_DATADIR_OFFLINE_INTERNAL_H

#include "datadir/configuration.h"
#include "datadir/identity.h"
#include "datadir/offline.h"
#include "journal/journal.h"

#define HF_OFFLINE_WHY_BYTES 768u

/* Each part is read separately, so that the others are known if one is damaged. */
struct hf_offline_found {
    const char *dir;
    bool is_there; /* the directory exists */
    int identity_rc, marker_rc, journal_rc;
    char identity_why[HF_OFFLINE_WHY_BYTES], marker_why[HF_OFFLINE_WHY_BYTES], journal_why[HF_OFFLINE_WHY_BYTES];
    struct hf_identity identity;
    struct hf_marker marker;
    struct hf_journal_state journal;
    uint64_t last_term;                    /* of the journal's last entry, else of the marker */
    uint64_t configuration_index;          /* 0 = none known */
    struct hf_buf bytes;                   /* of the newest configuration */
    struct hf_configuration configuration; /* points into `bytes` */
    bool has_conflict, is_write_stopped;   /* see struct hf_offline_summary */
    uint64_t conflict_index;
    uint64_t recovered_by;  /* the member that has reported a recovery; 0 = none */
    bool has_configuration; /* it exists and decodes */
};

void hf_offline_find(struct hf_fs *fs, const char *dir, struct hf_offline_found *f);
void hf_offline_found_free(struct hf_offline_found *f);
/* Checks that the directory is intact, as far as that is possible without opening the database. */
HF_MUST_CHECK int hf_offline_judge(struct hf_fs *fs, const struct hf_offline_found *f, char *why, size_t why_size);
void hf_offline_summarise(const struct hf_offline_found *f, struct hf_offline_summary *out);
/* Lists the members of the newest configuration, or else those of the identity, whose roles are unknown. The arrays
 * need room for HF_MEMBERS_MAX. Returns the number. */
uint32_t hf_offline_members(const struct hf_offline_found *f, struct hf_member *out, const char **roles);

/* *lock stays NULL if the lock file is missing and may not be created. In that case no node ever ran here. */
HF_MUST_CHECK int hf_offline_lock(struct hf_fs *fs, const char *dir, bool may_create, struct hf_file **lock, char *why,
                                  size_t why_size);
void hf_offline_unlock(struct hf_fs *fs, struct hf_file *lock);

/* Durably deletes journal, CURRENT, databases and copies, except the file `keep`, which may be NULL. */
HF_MUST_CHECK int hf_offline_wipe(struct hf_fs *fs, const char *dir, const char *keep, char *why, size_t why_size);
/* Steps 2 and 3 of a rejoin (offline.c). */
HF_MUST_CHECK int hf_offline_finish_rejoin(struct hf_fs *fs, const char *dir, struct hf_identity *id, char *why,
                                           size_t why_size);

/* Deletes state-0.db, which a lost node uses until it is readmitted. */
HF_MUST_CHECK int hf_offline_delete_scratch(struct hf_fs *fs, const char *dir);

bool hf_offline_is_file(struct hf_fs *fs, const char *path);
bool hf_offline_has_identity(struct hf_fs *fs, const char *dir);
/* DIR/restored: see offline_look.c. */
bool hf_offline_is_restored(struct hf_fs *fs, const char *dir);
HF_MUST_CHECK int hf_offline_forget_restored(struct hf_fs *fs, const char *dir);
HF_MUST_CHECK int hf_offline_put_note(struct hf_fs *fs, const char *dir, const char *what, uint64_t index,
                                      uint64_t term, char *why, size_t why_size);
char *hf_offline_state_path(const char *dir, uint64_t file_number); /* caller frees */

#endif
