/* router.h: the library's two VFSs in each copy of SQLite. `holdfast` opens a database by its name. `holdfast-links` is
 * the default, and follows links. Both pass all other files to the former default. Thread-safe. */
#ifndef HF_EXTENSION_ROUTER_H
#define HF_EXTENSION_ROUTER_H

#include "extension/host.h"

#define ROUTER_DEFAULT_VFS "holdfast-links"

/* Registers them and the automatic extension `prepare`, unless another instance of the library has done so. Returns
 * SQLite's result code. */
int router_install(const sqlite3_api_routines *api, sqlite3_loadext_entry prepare);
/* Returns NULL unless this instance has registered them. */
const struct host *router_host(const sqlite3_api_routines *api);
/* For a new connection whose main database is local: returns an error if it has asked for the VFS `holdfast`. */
int router_check_local(const struct host *host, sqlite3 *db);

#endif
