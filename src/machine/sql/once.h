/* once.h: the ops of SQL.PAGES COMMIT. The first one that is applied for a number of a session decides the outcome,
 * and later ones repeat its reply (R699). Any thread. */
#ifndef HF_SQL_ONCE_H
#define HF_SQL_ONCE_H

#include "sql/sql.h"

/* The code of a stored refusal. The code and the message of its cause follow. */
#define HF_SQL_ROLLED_BACK "ROLLEDBACK"

/* Identifies a commit in all of its attempts. */
struct hf_sql_ticket {
    uint64_t session, seq;
    uint64_t lowest; /* as ACK of HF.ONCE; 0 = none */
    uint64_t hash;   /* of the transaction */
};

/* For the reply. The bits are permanent. */
enum hf_sql_once_flag { HF_SQL_IS_EXACT = 1, HF_SQL_CHANGES_SCHEMA = 2 };

/* Makes HF_OP_SQL_ONCE of a plan from hf_sql_plan_commit. For its reply, hf_sql_fate_of returns:
 *
 *   APPLIED    the reply for the client
 *   DIVERTED   the stored reply, or an error of the session. If hf_sql_once_has_failed, it is instead the error of the
 *              transaction, which is not stored */
void hf_sql_plan_once(struct hf_plan *plan, const struct hf_sql_ticket *ticket, unsigned flags);
bool hf_sql_once_has_failed(struct hf_slice reply);
/* Plans HF_OP_SQL_REFUSAL, whose reply is that for the client. `cause` is the text of an error. */
void hf_sql_plan_refusal(struct hf_plan *plan, const struct hf_sql_ticket *ticket, struct hf_slice user, uint64_t realm,
                         struct hf_slice cause);

#endif
