/* csv.h: reads CSV and TSV in UTF-8, as spreadsheets save them. It performs no I/O.
 *
 *   csv.c          splits the text into rows and fields
 *   csv_layout.c   finds the separator and the header, and names the columns
 *   csv_values.c   recognizes numbers, determines the types of the columns, and converts the fields
 *
 * A text is read twice: csv_open and csv_check_row validate all of it, and after csv_choose_types, csv_next_values
 * returns its rows. The values that print.c writes come back unchanged. Where two readings are plausible, the error
 * names the line and the option that selects one. */
#ifndef HF_SHELL_CSV_H
#define HF_SHELL_CSV_H

#include "pipeline/pipeline.h"

#define CSV_COLUMNS_MAX 2000u /* of a table */
#define CSV_ROW_MIB_MAX 64u

/* ---- rows ------------------------------------------------------------------------------------------------ */

struct csv_field {
    struct hf_slice text; /* without the enclosing quotes; inner ones are still doubled */
    bool is_quoted;
};

struct csv_reader {
    struct hf_slice text;
    uint8_t separator;
    bool has_quotes, is_raw;
    uint32_t n_empty;    /* an empty row with this many fields is returned too; 0 = none is */
    uint64_t guard_line; /* of the first field whose apostrophe was removed; 0 = none */
    size_t at;           /* of the next row, */
    uint64_t next_line;  /* and its line */
    /* The current row. */
    size_t start;
    uint64_t line;
    uint32_t n, n_filled; /* fields, and those that are not blank */
    uint32_t n_used;      /* fields up to the last one that is not blank */
    bool follows_gap;     /* an empty row precedes it */
    const char *error;
    struct csv_field fields[CSV_COLUMNS_MAX];
};

enum csv_found { CSV_ROW, CSV_END, CSV_ERROR };

/* Reads the next row that is not empty. After an error, `line` is its place, and reading can continue. */
enum csv_found csv_next(struct csv_reader *r);
struct hf_slice csv_trim(struct hf_slice text);
/* Returns the value of a field, which may be in `room`. */
struct hf_slice csv_unquote(const struct csv_field *field, struct hf_buf *room);
/* Whether a spreadsheet would run the text after any leading apostrophes. Such a text is written in quotes with one
 * more apostrophe, which the reader removes. */
bool csv_needs_guard(struct hf_slice text);
/* Whether the text would be read as a number unless it is quoted. */
bool csv_is_number(struct hf_slice text);

/* ---- files ----------------------------------------------------------------------------------------------- */

/* Zero means that the text decides. */
struct csv_options {
    uint8_t separator, decimal;
    uint8_t likely_separator; /* decides between separators that fit equally well */
    uint64_t skip;            /* lines */
    bool has_skip, has_header, lacks_header, lacks_quotes;
    bool is_text;       /* no field is converted to a number */
    bool is_raw;        /* apostrophes before formulas and x'00ff' are ordinary text */
    bool omits_empty;   /* rows without a value */
    bool fills;         /* short rows are completed with empty fields */
    bool omits_unknown; /* columns that an existing table lacks */
    bool assumes_data;  /* for an existing table, a first row of other texts than its column names is data */
};

/* A column of an existing table. */
struct csv_target {
    char *name;
    enum { CSV_TEXT, CSV_INTEGER, CSV_REAL, CSV_NUMERIC, CSV_ANY } affinity;
    bool is_required, is_generated;
};

/* The first field with some property; line 0 = none. */
struct csv_example {
    uint64_t line;
    struct hf_slice text;
};

struct csv_column {
    char *name;
    const struct csv_target *target; /* NULL for a new table */
    bool is_named;                   /* by the header, or by its position in the table */
    /* Set by csv_choose_types. */
    bool is_loaded;
    enum hf_sql_type type; /* a column of numbers in an existing table may also receive texts */
    /* private; arrays are indexed by the decimal mark: point, comma */
    uint64_t n_values, n_numbers; /* the latter includes amounts with a unit */
    struct csv_example first, word, code, inexact, quoted;
    struct csv_example only[2];   /* a number only with this mark */
    struct csv_example either[2]; /* the mark is decimal or separates thousands */
    struct csv_example uneven[2]; /* from here on, two values may differ only in their final zeros */
    uint64_t lengths[2];          /* a bit for each number of decimals that occurs, */
    uint64_t shorter[2];          /* and for each that results from dropping final zeros */
    bool has_mark[2];             /* a value of `only` contains it */
    bool is_real[2], is_grouped, quotes_numbers;
    unsigned mark;
};

/* Zero it, and set the first group of members. */
struct csv_file {
    struct csv_options options;
    const struct csv_target *targets; /* NULL for a new table */
    uint32_t n_targets;

    struct csv_reader reader;
    struct csv_column columns[CSV_COLUMNS_MAX];
    uint32_t width;
    uint64_t n_rows;
    struct hf_buf notes; /* for the user, each as by hf_buf_put_slice */
    char why[1024];      /* after a failure */
    /* private */
    uint64_t header_line; /* 0 = none */
    uint64_t data_line;
    size_t data_at;
    uint32_t n_required; /* fields; a row may lack the unnamed ones at its end */
    uint64_t empty_line; /* of the first row without a value */
    bool quotes_texts;   /* some fields lack quotes, so quotes around a number make it a text */
    bool is_spaced;      /* a space follows each separator */
    struct hf_buf room;
};

/* These return false or CSV_ERROR with the cause in `why`. csv_close is needed in either case. */
bool csv_open(struct csv_file *f, struct hf_slice text);
enum csv_found csv_check_row(struct csv_file *f);
bool csv_choose_types(struct csv_file *f);
void csv_rewind(struct csv_file *f);
/* Appends the values of the loaded columns as by hf_sql_arg_put. */
enum csv_found csv_next_values(struct csv_file *f, struct hf_buf *args);
void csv_close(struct csv_file *f);

/* For the files of the reader. csv_fail returns false. */
bool csv_fail(struct csv_file *f, uint64_t line, const char *format, ...) __attribute__((format(printf, 3, 4)));
void csv_note(struct csv_file *f, uint64_t line, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* The arguments for "%.*s" that show the beginning of a text. */
#define CSV_SHOW(text) (int)((text).len < 60 ? (text).len : 60), (const char *)(text).ptr

#endif
