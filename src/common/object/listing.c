/* listing.c: a page of a listing, and the little of XML that S3's responses need. Their elements have no attributes
 * (except the root), and do not contain others of the same name. */
#include "object/internal.h"

#include "base/mem.h"
#include "base/percent.h"
#include "base/util.h"

#include <stdio.h>
#include <stdlib.h>

void object_page_add(struct object_page *page, char *name, uint64_t size)
{
    if (page->n == page->cap) {
        page->cap = page->cap != 0 ? 2 * page->cap : 64;
        page->items = hf_realloc(page->items, page->cap * sizeof *page->items);
    }
    page->items[page->n++] =
        (struct hf_object_item){.name = name, .size = size, .is_folder = *name && name[strlen(name) - 1] == '/'};
}

static int compare_items(const void *a, const void *b)
{
    return strcmp(((const struct hf_object_item *)a)->name, ((const struct hf_object_item *)b)->name);
}

static void truncate_page(struct object_page *page, size_t n_max)
{
    while (page->n > n_max)
        hf_free((char *)page->items[--page->n].name);
}

void object_page_sort(struct object_page *page, size_t n_max)
{
    if (page->n > 1)
        qsort(page->items, page->n, sizeof *page->items, compare_items);
    truncate_page(page, n_max);
}

void object_page_free(struct object_page *page)
{
    truncate_page(page, 0);
    hf_free(page->items);
    hf_free(page->token);
    *page = (struct object_page){0};
}

/* Returns the position of "<name>" or "</name>", or NULL. Unlike memmem under a sanitizer, it reads no further. */
static const uint8_t *find_tag(const uint8_t *from, const uint8_t *end, const char *slash, const char *name)
{
    char tag[32];
    size_t n = (size_t)snprintf(tag, sizeof tag, "<%s%s>", slash, name);

    for (; (from = memchr(from, '<', (size_t)(end - from))) != NULL; from++) {
        if ((size_t)(end - from) >= n && memcmp(from, tag, n) == 0)
            return from;
    }
    return NULL;
}

/* Finds the content of the next element of that name, and advances *rest past it. */
static bool next_element(struct hf_slice *rest, const char *name, struct hf_slice *content)
{
    const uint8_t *from, *to, *end;

    if (rest->len == 0)
        return false;
    end = rest->ptr + rest->len;
    from = find_tag(rest->ptr, end, "", name);
    if (!from || (to = find_tag(from, end, "/", name)) == NULL)
        return false;
    from += strlen(name) + 2;
    *content = hf_slice(from, (size_t)(to - from));
    *rest = hf_slice(to, (size_t)(end - to));
    return true;
}

static size_t put_utf8(char *to, unsigned long code)
{
    size_t n = code < 0x80 ? 1 : code < 0x800 ? 2 : code < 0x10000 ? 3 : 4;

    for (size_t i = n - 1; i > 0; i--, code >>= 6)
        to[i] = (char)(0x80 | (code & 0x3f));
    to[0] = (char)(n == 1 ? code : 0xff00u >> n | code);
    return n;
}

/* Returns the character that the reference at *text denotes and advances *text, or returns 0. */
static unsigned long read_reference(char **text)
{
    static const char *const names[] = {"&amp;", "&lt;", "&gt;", "&quot;", "&apos;"};
    unsigned long code;
    char *end;

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strncmp(*text, names[i], strlen(names[i])) == 0) {
            *text += strlen(names[i]);
            return (unsigned long)"&<>\"'"[i];
        }
    }
    if ((*text)[1] != '#')
        return 0;
    code = (*text)[2] == 'x' ? strtoul(*text + 3, &end, 16) : strtoul(*text + 2, &end, 10);
    if (*end != ';' || code == 0 || code > 0x10ffff)
        return 0;
    *text = end + 1;
    return code;
}

char *object_xml_text(struct hf_slice xml, const char *name)
{
    struct hf_slice content;
    char *text, *to;

    if (!next_element(&xml, name, &content))
        return NULL;
    text = to = hf_calloc(1, content.len + 1);
    memcpy(text, content.ptr, content.len);
    for (char *from = text; *from != 0;) {
        unsigned long code = *from == '&' ? read_reference(&from) : 0;

        if (code != 0)
            to += put_utf8(to, code); /* never longer than its reference */
        else
            *to++ = *from++;
    }
    *to = 0;
    return text;
}

static void decode_url(char *text)
{
    for (char *plus = text; (plus = strchr(plus, '+')) != NULL;)
        *plus = ' ';
    (void)hf_percent_decode(text);
}

static bool has_value(struct hf_slice xml, const char *name, const char *value)
{
    struct hf_slice content;

    return next_element(&xml, name, &content) && hf_slice_is(content, value);
}

static bool add_items(struct object_page *page, struct hf_slice xml, bool are_folders)
{
    bool is_encoded = has_value(xml, "EncodingType", "url");
    struct hf_slice item, digits;

    while (next_element(&xml, are_folders ? "CommonPrefixes" : "Contents", &item)) {
        char *name = object_xml_text(item, are_folders ? "Prefix" : "Key");
        int64_t size = 0;

        if (!name ||
            (!are_folders && (!next_element(&item, "Size", &digits) || !hf_parse_int64(digits, &size) || size < 0))) {
            hf_free(name);
            return false;
        }
        if (is_encoded)
            decode_url(name);
        object_page_add(page, name, (uint64_t)size);
    }
    return true;
}

bool object_page_parse(struct object_page *page, struct hf_slice xml)
{
    if (xml.len == 0 || !find_tag(xml.ptr, xml.ptr + xml.len, "/", "ListBucketResult") ||
        !add_items(page, xml, false) || !add_items(page, xml, true))
        return false;
    object_page_sort(page, SIZE_MAX);
    if (has_value(xml, "IsTruncated", "false"))
        return true;
    page->token = object_xml_text(xml, "NextContinuationToken");
    return page->token && *page->token;
}
