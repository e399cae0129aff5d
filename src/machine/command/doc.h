/* doc.h: parses the argument notation of command rows. The elements are separated by spaces:
 *
 *   name:type        an argument; type is one of string integer double key pattern unix-time
 *   TOKEN            a literal word; it belongs to the argument or (group) that follows, if any
 *   [ ... ]          optional
 *   ( ... )          a group
 *   a | b            alternatives, inside brackets or a group
 *   x...             the argument or group x may be repeated */
#ifndef HF_COMMAND_DOC_H
#define HF_COMMAND_DOC_H

#include "base/buf.h"

#include <stdint.h>

enum hf_doc_kind { HF_DOC_ARGUMENT, HF_DOC_TOKEN, HF_DOC_ONEOF, HF_DOC_BLOCK };

#define HF_DOC_NODES_MAX 64

struct hf_doc_node {
    enum hf_doc_kind kind;
    struct hf_slice name, type; /* ARGUMENT */
    struct hf_slice token;      /* the preceding word, or the TOKEN itself; may be empty */
    bool is_optional, is_multiple;
    uint8_t first_child, next; /* indexes into hf_doc.node; 0 = none */
};

struct hf_doc {
    struct hf_doc_node node[HF_DOC_NODES_MAX]; /* node[0] is a BLOCK whose children are the arguments */
    uint8_t n;
};

/* Returns false if the text does not follow the notation. The slices point into the text. */
bool hf_doc_parse(struct hf_doc *doc, const char *text);
/* Appends the usage text without types, such as "key [EX seconds]". */
void hf_doc_usage(struct hf_buf *out, const char *text);

#endif
