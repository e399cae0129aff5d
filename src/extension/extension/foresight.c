/* foresight.c: refuses a write in its own statement if its commit is known to fail, because a long transaction would
 * do all its work in vain (R875). */
#include "extension/file_state.h"

/* Each check takes a round trip while other writers wait. The program receives the result of COMMIT in any case. */
#define CHECKED_ROWS_MAX 16u

/* ---- space --------------------------------------------------------------------------------------------- */

/* A statement outside a transaction is left to its commit, whose error names the limit. */
int foresight_check_size(struct file *f, uint32_t number)
{
    uint32_t cap = hf_wire_pages_cap(f->wire);

    if (cap == 0 || number <= cap || number <= snapshot_pages(f) || f->stage != WRITE_OPEN || f->is_rolling_back ||
        f->host->api->get_autocommit(*f->db) || file_running_write(f) == NULL)
        return SQLITE_OK;
    return drivers_fail_read(f, file_fail(f, FILE_ABORTED,
                                          "the transaction had no effect: a size limit or a full disk keeps the "
                                          "database from growing to %u pages",
                                          number));
}

/* ---- the writer ---------------------------------------------------------------------------------------- */

int foresight_check_writer(struct file *f)
{
    if (f->stage != WRITE_OPEN || f->is_rolling_back || !hf_wire_has_lost_lock(f->wire) ||
        file_running_write(f) == NULL)
        return SQLITE_OK;
    return drivers_fail_read(f, file_fail(f, FILE_ABORTED,
                                          "the transaction had no effect: it has lost the writer to another one, for "
                                          "example after sql-transaction-timeout or a failover"));
}

/* ---- hf_commands --------------------------------------------------------------------------------------- */

int file_check_command(struct file *f, struct hf_slice row, size_t n_before, const char **why)
{
    enum hf_wire_result result;

    /* A statement that is its own transaction reports the failure of its commit. */
    if (f->host->api->get_autocommit(*f->db) || n_before >= CHECKED_ROWS_MAX)
        return SQLITE_OK;
    result = hf_wire_check(f->wire, row);
    *why = hf_wire_why(f->wire);
    if (result == HF_WIRE_OK)
        return SQLITE_OK;
    if (result == HF_WIRE_INTERRUPTED)
        return file_fail_request(f, result, SQLITE_INTERRUPT);
    return file_fail(f, result == HF_WIRE_REFUSED ? SQLITE_ERROR : SQLITE_ABORT, "the statement had no effect: %s",
                     *why);
}
