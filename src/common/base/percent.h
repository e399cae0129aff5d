/* percent.h: the percent-encoding of URLs. It needs only the C library, because the SQLite extension contains it. */
#ifndef HF_BASE_PERCENT_H
#define HF_BASE_PERCENT_H

/* Decodes the text in place. "%00", and a '%' without two hexadecimal digits, stay as they are; it returns false if the
 * text has one of them. */
bool hf_percent_decode(char *text);

#endif
