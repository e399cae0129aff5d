/* io.h: I/O threads. Each has an env of its own and serves the sockets of some clients, including their TLS and their
 * codec (base/codec.h). The loop thread accepts the connections and receives a proxy for each, which behaves like any
 * other stream. Without a codec, a bounded amount of input may still arrive after hf_stream_read_stop.
 *
 * All functions must be called on the loop thread. */
#ifndef HF_UV_IO_H
#define HF_UV_IO_H

#include "uv/uv_env.h"

#define HF_IO_THREADS_MAX 128

struct hf_io;
struct hf_io_port;

/* Starts n_threads threads, at least one. `env` is from hf_uv_env_open, and can have only one pool. */
HF_MUST_CHECK int hf_io_open(struct hf_env *env, unsigned n_threads, struct hf_io **out);
/* Joins the threads. All ports must be closed. Remaining streams receive on_close with HF_E_CANCELED during the call.
 * Accepts NULL. */
void hf_io_close(struct hf_io *io);

/* Like hf_uv_visit_threads, for the I/O threads. Accepts NULL. */
void hf_io_visit(const struct hf_io *io, hf_uv_thread_cb *cb, void *arg);

/* Reports whether the other side has finished sending or the connection has broken, which a stream that is not reading
 * does not report. `s` may wrap a socket or a proxy; for any other stream the result is false. Makes a system call. */
bool hf_io_has_hung_up(struct hf_stream *s);
/* Marks the socket under `s` as a client's. Once a loop turn has spent a stint on their input, those with more than a
 * little take turns. No-op for any other stream; the sockets of I/O threads are marked already. */
void hf_io_pace(struct hf_stream *s);

/* A protocol between the socket and the codec, such as TLS. Each thread has its own state for each port. */
struct hf_io_layer {
    /* Returns the state of one thread. Runs on that thread while the loop thread waits, so it may use the data of both.
     * The layer reports each stream that is ready to `events`, on the same thread, with hf_stream.under set. */
    void *(*open)(void *data, struct hf_env *env, const struct hf_listener_events *events, void *events_data);
    /* Runs on the loop thread for each connection. Its result is passed to `take`. */
    void *(*prepare)(void *data);
    /* Takes over a new connection, as on_accept does. */
    void (*take)(void *state, void *prepared, struct hf_stream *s);
    /* Closes the streams that have not been reported, and frees the state. The loop thread waits meanwhile. */
    void (*close)(void *state);
};

/* Like hf_env.listen. `layer` may be NULL. */
HF_MUST_CHECK int hf_io_listen(struct hf_io *io, const char *address, const struct hf_io_layer *layer, void *layer_data,
                               const struct hf_listener_events *events, void *data, struct hf_io_port **out);
/* Frees the port; no more on_accept follows. */
void hf_io_port_close(struct hf_io_port *port);
/* The port number, for addresses with port 0. */
uint16_t hf_io_port_number(const struct hf_io_port *port);

#endif
