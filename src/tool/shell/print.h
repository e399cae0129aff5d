/* print.h: prints the rows of queries on standard output, in the formats of the sqlite3 shell. */
#ifndef HF_SHELL_PRINT_H
#define HF_SHELL_PRINT_H

#include "inspect/show.h"

enum hf_print_mode {
    HF_PRINT_LIST, /* values separated by | */
    HF_PRINT_CSV,
    HF_PRINT_JSON,
    HF_PRINT_TABLE, /* aligned columns; always has the column names, and always escapes */
    HF_PRINT_TEXT,  /* like HF_PRINT_LIST, but line breaks and tabs are never escaped */
};

/* Zero the private members. */
struct hf_printer {
    enum hf_print_mode mode;
    char separator; /* of a list or CSV; 0 = the default */
    bool has_header, is_terminal, is_raw;
    /* private */
    uint64_t rows; /* of this statement */
    struct hf_buf out;
    struct hf_buf names; /* in JSON, each followed by a zero byte */
    struct hf_buf cells; /* of a table: the names, then the rows that are not printed yet */
    size_t names_len;    /* in `cells` */
    unsigned columns;
};

/* The callbacks print an error and return false if the output cannot be written. */
struct hf_show_rows hf_printer_rows(struct hf_printer *p);
bool hf_printer_flush(struct hf_printer *p);
void hf_printer_free(struct hf_printer *p);

#endif
