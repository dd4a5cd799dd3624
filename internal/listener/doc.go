// Package listener accepts Kafka client connections and transfers frames. It passes requests to a Handler in
// order, and sends the responses in the same order, regardless of which one completes first.
//
// # The path of a request
//
// Each connection has one goroutine, its reader. The reader waits for data, takes a buffer from the pool,
// reads, and passes each complete frame to the session. When the buffer has no complete frame left, the reader
// lets the session settle, queues the finished responses, and writes them in one call. A buffer is held only
// while it contains data, so idle connections use none.
//
// # Slots
//
// Each response has a slot in its connection's queue. Responses that are ready immediately share a slot.
// Deferred responses have separate slots, which any goroutine may complete: it calls Done for each slot, then
// Flush once for the connection. There is no dedicated writer goroutine. A goroutine that finds the head of the
// queue complete, with no write in progress, takes the writer role. It writes without blocking, and checks the
// queue again before it releases the role. A goroutine that waits for the client starts only when the socket is
// full or Flush meets a file range, so neither a slow client nor a slow read delays the committer or a producer.
// If a Conn cannot write without blocking, that goroutine always starts, unless the reader itself is writing.
//
// # Ports
//
// A Listener has one or more ports. An Endpoint describes what the connections to a port share: the Kafka
// listener name, TLS and authentication. With TLS, the reader first completes the handshake, within ten
// seconds. On Linux, output is encrypted into a buffer and sent without blocking, as on other connections
// (rawTLS); file ranges are copied for this. All ports share the limits and the memory.
//
// # Limits
//
// In-flight requests and buffer memory are limited. At a limit the reader stops reading, and TCP applies
// back-pressure to the client. Memory for a frame is reserved as its bytes arrive, never from the size that it
// declares. Requests with small responses that wait long count as fractions of a request (DeferSmall).
//
//   - After a grace period of 30 s, a frame must arrive, and a response must be read, at 64 KiB/s.
//   - While requests wait for memory, a frame or response that holds memory has no grace period. It must move
//     at that rate or, if it holds a lot, fast enough to finish in 30 s.
//   - An idle connection is closed after connections.max.idle.ms. A connection that has never sent a request is
//     closed earlier if connection slots, file descriptors or memory run out.
//   - At most one TLS handshake per processor computes at a time. The others wait, and client addresses take
//     turns. Handshakes that have long been waiting for their clients are closed when they use as much memory
//     as the account has.
//   - While a connection has the maximum number of requests in flight, it is not read, so only the sweep
//     notices that the client has disconnected.
//   - A connection is muted while its client exceeds a quota: it is not read and has no read buffer.
//
// Read buffers are charged to one memory account, which the broker's decoding shares (package memory). So are
// complete but unwritten responses beyond 64 KiB per connection. A connection whose responses do not fit in the
// account is not read until they are sent, and is closed if they stall.
//
// When half of the account is in use, only the first 32 KiB of a frame are read until a buffer for the whole
// frame is available, and a connection that waits for a buffer holds no more than that. Connections that need
// less may overtake it for one second. A quarter of the account is reserved for small frames, even while a
// frame larger than the whole account is admitted.
//
// # State and goroutines
//
// A Listener guards its set of clients with one mutex. A Client's read state belongs to its reader, its queue
// to its mutex, and the data being written to the holder of the writer role. All goroutines exit before Run
// returns. No mutex is held during a read or a write.
package listener
