/* render_layout.h: the interface between the renderer (render.c) and its table of ops (render_ops.c).
 *
 * A layout is a list of tokens that read the payload in order and produce words:
 *
 *   $           the name of the op's command
 *   WORD        this word, unless it has one of the forms below
 *   kb          fields: k key, t topic, b value, n name, s secret; c u8, w u32, u u64, i i64, g negated i64,
 *               m milliseconds as seconds, d double, x stream id
 *   _b          fields that are not shown
 *   *kb  #kb    a u32 count and that many of the fields; # also shows the count
 *   +kb         the fields, repeated to the end of the payload
 *   WORD?i      an option, which is left out if the field is -1 (i), missing (c), or else zero or empty
 *   [ ... ]     these words go to the end of the command
 *   %           the row's function
 *
 * The first `head` bytes of the payload are addressed by their offset N instead:
 *
 *   @Ni         a field
 *   @N=A|B      the word that a u8 selects, from 0
 *   @N&A|B      the word of each bit that is set, from bit 0
 *   @Ne  @NE    an enum hf_expiry_kind, with the next i64 of the payload; without an option, e keeps the expiry and E
 *               removes it */
#ifndef HF_REPLAY_RENDER_LAYOUT_H
#define HF_REPLAY_RENDER_LAYOUT_H

#include "command/ops.h"
#include "replay/render.h"

struct hf_renderer {
    struct hf_reader in;
    const uint8_t *head;
    struct hf_rendered command;
    struct hf_buf text;     /* the words that are not in the payload */
    struct hf_buf scratch;  /* for a row's function */
    struct hf_slice around; /* the SQL database of the transaction that is being rendered */
    bool (*was_applied)(const void *data, const void *part);
    const void *applied;
    /* private */
    struct hf_buf words[2], slices, kinds;
    bool is_deferring;
    unsigned depth;
    hf_render_cb cb;
    void *data;
};

struct render_row {
    const char *layout;
    uint8_t head;
    void (*function)(struct hf_renderer *r);
    unsigned flags; /* enum hf_render_flags */
};
extern const struct render_row render_rows[HF_OP_LIMIT];
/* The value of hf_rendered.sql_database for r->command. */
struct hf_slice render_sql_database(const struct hf_renderer *r);

void render_layout(struct hf_renderer *r, const char *layout);
/* The word must stay valid until the command is emitted. */
void render_word(struct hf_renderer *r, struct hf_slice word, enum hf_render_kind kind);
/* Makes a word of r->text from this offset on. */
void render_text(struct hf_renderer *r, size_t start, enum hf_render_kind kind);
void render_int(struct hf_renderer *r, int64_t v);
void render_double(struct hf_renderer *r, double v);
/* Appends to r->text without making a word. */
void render_put_double(struct hf_renderer *r, double v);
double render_read_double(struct hf_renderer *r);
/* `implied` is the kind that needs no option. */
void render_expiry(struct hf_renderer *r, unsigned kind, int64_t ms, enum hf_expiry_kind implied);
/* Passes the words so far to the callback, if there are any. The end of a row does so too. */
void render_emit(struct hf_renderer *r);
/* Makes the words so far the container of the commands that follow, until n_via is decreased or the row ends. */
void render_enter(struct hf_renderer *r);
/* Reads and renders a `command` of nest.h. */
void render_nested(struct hf_renderer *r);

#endif
