/* show_pages.c: attaches an SQL database of a closed file as the schema `tables`. */
#include "inspect/show_internal.h"

#include "base/mem.h"
#include "inspect/pages_vfs.h"

#include <stdio.h>

/* ATTACH reads the schema and the statistics, which are endless in some malformed databases. */
#define ATTACH_INSTRUCTIONS_MAX 10000000

struct show_pages {
    struct pages_vfs vfs;
    struct hf_show *source; /* the same file: the VFS cannot query the connection that calls it */
    struct hf_pages_snapshot *snapshot;
};

static int interrupt(void *data)
{
    (void)data;
    return 1;
}

static int attach(struct hf_show *s, struct show_pages *p, char *why, size_t why_size)
{
    char *sql;
    int rc;

    pages_vfs_register(&p->vfs, p->snapshot);
    sql = hf_asprintf("ATTACH '%s' AS tables", p->vfs.uri);
    show_restrict(s, false);
    /* Older versions do not mark the JSON functions as innocuous, and would refuse the whole schema. The connection
     * only reads, and functions with side effects remain refused in a schema. */
    sqlite3_db_config(s->db, SQLITE_DBCONFIG_TRUSTED_SCHEMA, 1, NULL);
    sqlite3_progress_handler(s->db, ATTACH_INSTRUCTIONS_MAX, interrupt, NULL);
    rc = sqlite3_exec(s->db, sql, NULL, NULL, NULL);
    sqlite3_progress_handler(s->db, 0, NULL, NULL);
    hf_free(sql);
    rc = rc == SQLITE_OK ? 0 : show_fail(s, rc, why, why_size);
    show_restrict(s, true);
    return rc;
}

static int refuse(const struct hf_show *s, int err, const char *name, char *why, size_t why_size)
{
    if (err == HF_E_NOENT)
        snprintf(why, why_size, "%s has no SQL database '%s'", s->path, name);
    else
        snprintf(why, why_size, "%s: %s", s->path, hf_pages_strerror(err));
    return err;
}

int hf_show_attach_tables(struct hf_show *s, const char *name, char *why, size_t why_size)
{
    struct show_pages *p;
    int64_t has_pages = 0;
    int err = disk_query_int(s->db, "SELECT count(*) FROM sqlite_schema WHERE name = 'pages'", &has_pages);

    name = name ? name : HF_PAGES_DEFAULT;
    if (err != SQLITE_OK)
        return show_fail(s, err, why, why_size);
    if (!has_pages)
        return hf_pages_is_default(hf_slice_str(name)) ? 0 : refuse(s, HF_E_NOENT, name, why, why_size);
    p = s->pages = hf_calloc(1, sizeof *p);
    err = hf_show_open_store(s->path, s->info.level, &p->source, why, why_size);
    if (err != 0)
        return err;
    err = hf_pages_open(hf_store_pages(hf_show_store(p->source)), hf_slice_str(name), true, &p->snapshot);
    if (err != 0)
        return refuse(s, err, name, why, why_size);
    return p->snapshot->state.n_pages > 0 ? attach(s, p, why, why_size) : 0;
}

void show_pages_free(struct show_pages *p)
{
    if (!p)
        return;
    pages_vfs_unregister(&p->vfs);
    hf_pages_release(p->snapshot);
    hf_show_close(p->source);
    hf_free(p);
}
