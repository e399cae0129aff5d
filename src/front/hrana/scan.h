/* scan.h: reads JSON in place. A value is the slice of its text, and a missing value is an empty slice. Unlike a tree
 * of jansson, which takes up to 40 times the size of its text, this needs no memory. Thread-safe. */
#ifndef HF_HRANA_SCAN_H
#define HF_HRANA_SCAN_H

#include "base/buf.h"

#define HF_SCAN_DEPTH_MAX 160

/* Validates a text (RFC 8259; bytes in strings are not checked) and returns its value. The other functions accept only
 * this value and its parts. Returns false with the offset of the fault. */
bool hf_scan_open(struct hf_slice text, struct hf_slice *value, size_t *offset);

/* Looks up the members with these n names. A member that is null counts as missing, and of two the last one counts.
 * Returns false if the value is not an object. */
bool hf_scan_members(struct hf_slice object, const char *const *names, struct hf_slice *values, size_t n);
/* Returns false if the value is not an array. A missing one has no items. */
bool hf_scan_array(struct hf_slice array, struct hf_reader *items);
/* Likewise for an object, whose items are its names and values, alternately. */
bool hf_scan_object(struct hf_slice object, struct hf_reader *items);
bool hf_scan_next(struct hf_reader *items, struct hf_slice *item);

/* Each returns false if the value has another type. */
/* The result points into the value, or into `scratch`, which is overwritten. A lone surrogate becomes U+FFFD. */
bool hf_scan_string(struct hf_slice value, struct hf_buf *scratch, struct hf_slice *out);
bool hf_scan_double(struct hf_slice value, struct hf_buf *scratch, double *out);
/* Reports whether the value is this string, written without escapes. */
bool hf_scan_is(struct hf_slice value, const char *word);

#endif
