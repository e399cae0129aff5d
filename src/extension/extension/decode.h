/* decode.h: checks the replies of SQL.PAGES, and converts them to the results of wire.h. The results point into the
 * reply and into `room`. */
#ifndef HF_EXTENSION_DECODE_H
#define HF_EXTENSION_DECODE_H

#include "extension/answer.h"
#include "extension/bytes.h"
#include "extension/wire.h"

/* All return false if the reply is malformed, or if room->failed. */

/* The elements from `first` on, of the reply to BEGIN or LOCK. */
bool decode_snapshot(const struct hf_answer *reply, size_t first, struct bytes *room, struct hf_wire_snapshot *out);
bool decode_pages(const struct hf_answer *reply, const struct hf_wire_range *ranges, size_t n_ranges,
                  struct bytes *room, const struct hf_wire_page **out);
bool decode_committed(const struct hf_answer *reply, struct hf_wire_committed *out);

#endif
