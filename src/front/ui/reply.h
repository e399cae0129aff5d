/* reply.h: converts a reply to JSON, keeping the distinctions that RESP3 makes:
 *
 *   text                    "..."                          other bytes       {"base64":"..."}
 *   integer                 17                             beyond 2^53       {"integer":"9007199254740993"}
 *   null, true, false       the same                       double            {"double":"1.5"}, also inf and nan
 *   array, set              [...]                          map               {"map":[[key,value],...]}
 *   error                   {"error":"WRONGTYPE ..."}      a long text       {"cut":"its start","bytes":123456}
 *
 * Attributes are omitted. The output is bounded: a long text is truncated, and a reply that is still too long is
 * refused. Any thread. */
#ifndef HF_UI_REPLY_H
#define HF_UI_REPLY_H

#include "base/buf.h"

/* Limits on one text, on the JSON of one reply, and on all replies that share a buffer. */
#define HF_UI_TEXT_BYTES_MAX    (256u << 10)
#define HF_UI_REPLY_BYTES_MAX   (8u << 20)
#define HF_UI_REPLIES_BYTES_MAX (16u << 20)
#define HF_UI_DEPTH_MAX         64u /* twice the nesting that hf_reply_is_valid allows */

/* Appends one well-formed flat value (value/reply.h). Returns false, and appends nothing, if it is too long. */
bool hf_ui_put_reply(struct hf_buf *out, struct hf_slice flat);

#endif
