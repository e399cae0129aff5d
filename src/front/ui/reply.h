/* reply.h: replies in RESP3 as JSON that loses nothing, however they are cut into pieces and whatever bytes are in
 * them:
 *
 *   text                    "..."                          other bytes       {"base64":"..."}
 *   integer                 17                             beyond 2^53       {"integer":"9007199254740993"}
 *   null, true, false       the same                       double            {"double":"1.5"}, also inf and nan
 *   array, set              [...]                          map               {"map":[[key,value],...]}
 *   error                   {"error":"WRONGTYPE ..."}      a long text       {"cut":"its begin","bytes":123456}
 *
 * Attributes and messages that nobody asked for are left out. Memory is limited however long a reply is: a text is cut,
 * and a reply that is too long all the same becomes an error. Pure, any thread. Private to the folder. */
#ifndef HF_UI_REPLY_H
#define HF_UI_REPLY_H

#include "base/buf.h"

/* Of one text; of the JSON of one reply; and of all replies that share a buffer. */
#define HF_UI_TEXT_BYTES_MAX    (256u << 10)
#define HF_UI_REPLY_BYTES_MAX   (8u << 20)
#define HF_UI_REPLIES_BYTES_MAX (16u << 20)
#define HF_UI_DEPTH_MAX         64u /* replies of a node have half of that */

/* Where reading stands. Zero-initialise; free when it is given up. */
struct hf_ui_reply {
    bool is_error; /* out, with the end of a reply: it is an error */
    /* private */
    struct hf_buf text; /* a line, or the kept part of a bulk */
    bool is_in_bulk, is_begun, is_too_long;
    uint8_t tag;
    uint64_t bulk_bytes, bulk_left;
    size_t start;
    uint32_t depth;
    struct hf_ui_frame {
        uint64_t left, n;
        bool is_map, is_aside; /* aside: not part of the reply */
    } frames[HF_UI_DEPTH_MAX];
};

enum hf_ui_progress { HF_UI_MORE, HF_UI_DONE, HF_UI_BROKEN };

/* Takes bytes up to the end of one reply, whose JSON is then at the end of out. *used: how many of them. */
enum hf_ui_progress hf_ui_reply_take(struct hf_ui_reply *r, struct hf_slice bytes, size_t *used, struct hf_buf *out);
/* The rest of a reply will not come: takes back what of it is in out. */
void hf_ui_reply_give_up(struct hf_ui_reply *r, struct hf_buf *out);
void hf_ui_reply_free(struct hf_ui_reply *r);

#endif
