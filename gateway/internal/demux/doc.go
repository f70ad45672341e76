// Package demux lets grpc-go and net/http serve one HTTP/2 connection together. Proxies need that, because they send
// the requests of all their clients over the same connection.
//
// The usual way is to give the connection to net/http, which passes gRPC calls to grpc.Server.ServeHTTP. That is much
// slower than grpc-go's own transport and reads requests without flow control, and nothing in a handshake reliably
// tells a proxy from a gRPC client. So each server gets a net.Conn of its own here, which carries only its streams.
//
// A connection starts with one server. Its bytes pass unchanged and on that server's goroutines; the package only
// follows the state that belongs to the whole connection. The first request of the other kind splits the connection:
// the second server starts, a goroutine distributes the client's frames, and that state is translated.
//
//   - Stream IDs stay as they are, because HTTP/2 allows gaps.
//   - Headers are decoded with their sender's HPACK table, and sent on as literals, which need none.
//   - Each server is told the client's connection window, up to creditBytes. Dividing it would leave window with an
//     idle server, and a client sends no more until enough is used. DATA that exceeds the window is held, with the
//     later frames of its stream. All other frames pass.
//   - The client sees only the first server's SETTINGS. Both servers must therefore use FrameBytesMax, WindowBytes and
//     the same limit on streams. The client's SETTINGS are acknowledged once both have applied them.
//   - A GOAWAY names no last stream, because the client would repeat later requests that the other server has run.
//     The streams that its sender will not serve are refused one by one.
package demux
