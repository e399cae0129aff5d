/* edit.c: the line editor of the shells, built on libedit with wide characters. libedit alone drops input that is
 * invalid in the locale; here a line contains exactly the bytes that the terminal sent, in any locale. See cli.h. */
#include "base/mem.h"
#include "command/command.h"
#include "tool/cli.h"

#include <ctype.h>
#include <errno.h>
#include <histedit.h>
#include <langinfo.h>
#include <limits.h>
#include <locale.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <termios.h>
#include <unistd.h>
#include <wctype.h>

#define HISTORY_LINES_MAX 1000

/* A byte that is part of no character is kept as one of these, which no text holds (halves of surrogate pairs). */
#define BYTE_BASE        0xdc00
#define is_lone_byte(wc) ((wc) >= BYTE_BASE + 0x80 && (wc) <= BYTE_BASE + 0xff)

struct hf_cli_editor {
    EditLine *el;
    HistoryW *history;
    char *path; /* of the history; NULL = nowhere */
    wchar_t prompt[HF_TOOL_SERVER_SIZE + 16];
    uint8_t bytes[MB_LEN_MAX]; /* read and not yet part of a character */
    size_t n_bytes;
    size_t n_lone;                            /* so many of them are to be given as lone bytes */
    wchar_t *line;                            /* the one read last, owned */
    const volatile sig_atomic_t *is_canceled; /* may be NULL */
};

/* ---- the terminal around signals -------------------------------------------------------------------------- */

/* The terminal as it was found: whoever ends or stops the tool gets it back. */
static struct termios found_terminal;

static void on_signal(int number)
{
    struct sigaction action = {.sa_handler = SIG_DFL}, ours;
    struct termios now;
    sigset_t set;
    int saved_errno = errno;

    if (number == SIGWINCH)
        return; /* it has interrupted the read, which is all that it is for */
    tcgetattr(STDIN_FILENO, &now);
    tcsetattr(STDIN_FILENO, TCSADRAIN, &found_terminal);
    sigaction(number, &action, &ours);
    sigemptyset(&set);
    sigaddset(&set, number);
    raise(number);
    sigprocmask(SIG_UNBLOCK, &set, NULL); /* here it ends, or stops until it goes on */
    sigaction(number, &ours, NULL);
    tcsetattr(STDIN_FILENO, TCSADRAIN, &now);
    errno = saved_errno;
}

static void catch_signals(void)
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGTSTP, SIGWINCH};
    struct sigaction action = {.sa_handler = on_signal}, was;

    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        if (sigaction(numbers[i], NULL, &was) == 0 && was.sa_handler == SIG_DFL)
            sigaction(numbers[i], &action, NULL);
}

/* ---- characters -------------------------------------------------------------------------------------------- */

/* Terminals speak UTF-8 today, whether LANG says so or nothing at all. A locale that names another encoding is
 * believed. */
static void choose_locale(void)
{
    static const char *const names[] = {"C.UTF-8", "C.utf8", "en_US.UTF-8"};

    if (setlocale(LC_CTYPE, "") && strcmp(nl_langinfo(CODESET), "ANSI_X3.4-1968") != 0)
        return;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (setlocale(LC_CTYPE, names[i]))
            return;
}

/* Reads one byte. SIGINT is blocked until the wait begins, so that it cannot be missed after the test of the flag. */
static ssize_t read_byte(const struct hf_cli_editor *e, uint8_t *out)
{
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    sigset_t interrupt, before;
    int n_ready = -1, error = EINTR;

    sigemptyset(&interrupt);
    sigaddset(&interrupt, SIGINT);
    sigprocmask(SIG_BLOCK, &interrupt, &before);
    if (!e->is_canceled || !*e->is_canceled) {
        n_ready = ppoll(&input, 1, NULL, &before);
        error = errno;
    }
    sigprocmask(SIG_SETMASK, &before, NULL);
    errno = e->is_canceled && *e->is_canceled ? ECANCELED : error;
    return n_ready < 0 ? -1 : read(STDIN_FILENO, out, 1);
}

/* The next character, as libedit asks for it: 1, 0 at the end, -1 on an error. */
static int read_key(EditLine *el, wchar_t *out)
{
    struct hf_cli_editor *e;

    el_get(el, EL_CLIENTDATA, &e);
    for (;;) {
        mbstate_t state = {0};
        ssize_t got;
        size_t n;

        if (e->n_lone > 0) {
            *out = BYTE_BASE + e->bytes[0];
            e->n_lone--;
            memmove(e->bytes, e->bytes + 1, --e->n_bytes);
            return 1;
        }
        n = e->n_bytes ? mbrtowc(out, (const char *)e->bytes, e->n_bytes, &state) : (size_t)-2;
        if (n == (size_t)-1 || (n == (size_t)-2 && e->n_bytes == sizeof e->bytes)) {
            /* The first byte begins no character. One below 0x80 always is one, in every encoding that a terminal has.
             */
            e->n_lone = 1;
        } else if (n != (size_t)-2) {
            n = n ? n : 1; /* a 0 */
            if (*out >= 0x80 && *out <= 0xff && !iswprint((wint_t)*out)) {
                e->n_lone = n; /* libedit would take it for a key */
                continue;
            }
            e->n_bytes -= n;
            memmove(e->bytes, e->bytes + n, e->n_bytes);
            return 1;
        } else {
            got = read_byte(e, e->bytes + e->n_bytes);
            if (got < 0 && errno == EINTR) {
                el_resize(el);
                el_set(el, EL_REFRESH);
            } else if (got <= 0) {
                return (int)got;
            } else {
                e->n_bytes++;
            }
        }
    }
}

/* False: the line holds bytes that are no characters. */
static bool put_line(struct hf_buf *out, const wchar_t *line)
{
    bool is_text = true;

    for (; *line; line++) {
        char bytes[MB_LEN_MAX];
        mbstate_t state = {0};
        size_t n;

        if (is_lone_byte(*line)) {
            hf_buf_put_u8(out, (uint8_t)(*line - BYTE_BASE));
            is_text = false;
            continue;
        }
        n = wcrtomb(bytes, *line, &state);
        if (n != (size_t)-1)
            hf_buf_put(out, bytes, n);
    }
    return is_text;
}

/* ---- completion -------------------------------------------------------------------------------------------- */

struct candidates {
    const char *typed; /* the part of the word that is there, ASCII */
    const char *first; /* the rest of the first that fits, */
    size_t common;     /* and how much of it all have in common */
    uint32_t n;
};

static void offer(struct candidates *c, const char *name, bool is_shown)
{
    size_t n = strlen(c->typed), same = 0;

    if (strncasecmp(name, c->typed, n) != 0)
        return;
    if (is_shown)
        printf("%s%s", c->n ? "  " : "", name);
    if (c->n++ == 0) {
        c->first = name + n;
        c->common = strlen(c->first);
    }
    while (same < c->common && c->first[same] == name[n + same])
        same++;
    c->common = same;
}

/* The commands or, when row is given, its subcommands. */
static void offer_all(struct candidates *c, const struct hf_command *row, bool is_shown)
{
    const struct hf_command *const *all = hf_command_all();

    c->n = 0;
    for (; !row && *all; all++)
        offer(c, (*all)->name, is_shown);
    for (const struct hf_command *sub = row ? row->subcommands : NULL; sub && sub->name; sub++) {
        const char *bar = strchr(sub->name, '|');

        offer(c, bar ? bar + 1 : sub->name, is_shown);
    }
}

static unsigned char complete(EditLine *el, int key)
{
    const LineInfoW *info = el_wline(el);
    struct hf_cli_words words = {0};
    struct candidates found = {0};
    const struct hf_command *row = NULL;
    char line[256], rest[64];
    size_t n = (size_t)(info->cursor - info->buffer);
    uint32_t at;
    bool is_lower;

    (void)key;
    if (n >= sizeof line)
        return CC_ERROR;
    for (size_t i = 0; i < n; i++)
        line[i] = (char)(info->buffer[i] < 0x80 ? info->buffer[i] : '?');
    if (!hf_cli_words_split(&words, hf_slice(line, n))) {
        hf_cli_words_free(&words);
        return CC_ERROR;
    }
    if (words.n == 0 || line[n - 1] == ' ')
        hf_cli_words_add(&words, "", 0);
    at = words.n - 1;
    if (at == 1 && !hf_cli_word_is(&words, 0, "help"))
        row = hf_command_find(hf_slice(words.at[0], words.len[0]));
    found.typed = words.at[at];
    is_lower = islower((unsigned char)words.at[*found.typed ? at : 0][0]) != 0;
    if (at == 0 || (at == 1 && (row || hf_cli_word_is(&words, 0, "help"))))
        offer_all(&found, row, false);
    if (found.n > 1 && found.common == 0) {
        printf("\n");
        offer_all(&found, row, true);
        printf("\n");
        fflush(stdout);
        hf_cli_words_free(&words);
        return CC_REDISPLAY;
    }
    if (found.n > 0 && found.common < sizeof rest - 1) {
        wchar_t wide[sizeof rest];
        size_t to = 0;

        for (; to < found.common; to++)
            wide[to] =
                (wchar_t)(is_lower ? tolower((unsigned char)found.first[to]) : toupper((unsigned char)found.first[to]));
        if (found.n == 1)
            wide[to++] = ' ';
        wide[to] = 0;
        el_winsertstr(el, wide);
    }
    hf_cli_words_free(&words);
    return found.n > 0 ? CC_REFRESH : CC_ERROR;
}

/* ---- the editor -------------------------------------------------------------------------------------------- */

static wchar_t *prompt_of(EditLine *el)
{
    struct hf_cli_editor *e;

    el_get(el, EL_CLIENTDATA, &e);
    return e->prompt;
}

/* What terminals send for keys that libedit leaves alone. */
static void bind_keys(EditLine *el)
{
    static const wchar_t *const keys[][2] = {
        {L"^I", L"complete-command"},   {L"^R", L"em-inc-search-prev"}, {L"\\e[1~", L"ed-move-to-beg"},
        {L"\\e[4~", L"ed-move-to-end"}, {L"\\e[7~", L"ed-move-to-beg"}, {L"\\e[8~", L"ed-move-to-end"},
        {L"\\e[H", L"ed-move-to-beg"},  {L"\\e[F", L"ed-move-to-end"},  {L"\\e[3~", L"ed-delete-next-char"},
        {L"\\e[1;5C", L"em-next-word"}, {L"\\e[1;5D", L"ed-prev-word"},
    };

    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++)
        el_wset(el, EL_BIND, keys[i][0], keys[i][1], NULL);
}

static char *history_path(const char *variable, const char *file)
{
    const char *path = getenv(variable), *home = getenv("HOME");

    if (path)
        return *path ? hf_strdup(path) : NULL;
    return home ? hf_asprintf("%s/%s", home, file) : NULL;
}

struct hf_cli_editor *hf_cli_editor_open(const char *variable, const char *file)
{
    struct hf_cli_editor *e = hf_calloc(1, sizeof *e);
    HistEventW event;

    choose_locale();
    tcgetattr(STDIN_FILENO, &found_terminal);
    catch_signals();
    e->el = el_init("holdfast", stdin, stdout, stderr);
    e->history = history_winit();
    if (!e->el || !e->history) {
        hf_cli_editor_close(e);
        return NULL;
    }
    el_set(e->el, EL_CLIENTDATA, e);
    el_wset(e->el, EL_PROMPT, prompt_of);
    el_wset(e->el, EL_GETCFN, read_key);
    el_wset(e->el, EL_EDITOR, L"emacs");
    el_wset(e->el, EL_ADDFN, L"complete-command", L"complete the name of a command", complete);
    bind_keys(e->el);
    history_w(e->history, &event, H_SETSIZE, HISTORY_LINES_MAX);
    el_wset(e->el, EL_HIST, history_w, e->history);
    /* While a command runs as well, what is typed or pasted waits as it is: the terminal's own lines are cut at 4095
     * bytes. */
    el_wset(e->el, EL_SETTY, L"-x", L"-icanon", L"-echo", NULL);
    e->path = history_path(variable, file);
    if (e->path)
        history_w(e->history, &event, H_LOAD, e->path);
    el_source(e->el, NULL); /* ~/.editrc */
    return e;
}

void hf_cli_editor_use_for_text(struct hf_cli_editor *e, const volatile sig_atomic_t *is_canceled)
{
    e->is_canceled = is_canceled;
    el_wset(e->el, EL_BIND, L"^I", L"ed-insert", NULL);
}

void hf_cli_editor_close(struct hf_cli_editor *e)
{
    if (e->el)
        el_end(e->el);
    tcsetattr(STDIN_FILENO, TCSADRAIN, &found_terminal);
    if (e->history)
        history_wend(e->history);
    hf_free(e->path);
    hf_free(e->line);
    hf_free(e);
}

bool hf_cli_editor_read(struct hf_cli_editor *e, const char *prompt, struct hf_buf *line)
{
    const wchar_t *typed;
    size_t i = 0;
    int n;

    for (; prompt[i] && i + 1 < sizeof e->prompt / sizeof e->prompt[0]; i++)
        e->prompt[i] = (unsigned char)prompt[i] < 0x80 ? prompt[i] : '?';
    e->prompt[i] = 0;
    typed = el_wgets(e->el, &n);
    line->len = 0;
    if (!typed || n <= 0)
        return false;
    while (n > 0 && (typed[n - 1] == L'\n' || typed[n - 1] == L'\r'))
        n--;
    e->line = hf_realloc(e->line, ((size_t)n + 1) * sizeof *typed);
    memcpy(e->line, typed, (size_t)n * sizeof *typed);
    e->line[n] = 0;
    put_line(line, e->line);
    return true;
}

void hf_cli_editor_remember(struct hf_cli_editor *e)
{
    struct hf_buf text = {0};
    HistEventW event;

    /* The file of the history holds characters only. */
    if (put_line(&text, e->line)) {
        mode_t mask = umask(077); /* the file is the user's alone */

        history_w(e->history, &event, H_ENTER, e->line);
        if (e->path)
            history_w(e->history, &event, H_SAVE, e->path);
        umask(mask);
    }
    hf_buf_free(&text);
}

void hf_cli_editor_clear(struct hf_cli_editor *e)
{
    (void)e;
    printf("\033[H\033[2J");
    fflush(stdout);
}
