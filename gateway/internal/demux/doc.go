// Package demux lets grpc-go and net/http serve one HTTP/2 connection together. Proxies need that, because they send
// the requests of all their clients over the same connection.
//
// The usual way is to give the connection to net/http, which passes gRPC calls to grpc.Server.ServeHTTP. That is much
// slower than grpc-go's own transport, and reads requests without flow control. It cannot be limited to proxies either,
// because nothing in a handshake reliably distinguishes a proxy from a gRPC client. So this package gives each server
// its own net.Conn, which carries only that server's streams.
//
// A connection starts with one server. Bytes pass unchanged, on that server's goroutines, and the package only tracks
// the state that belongs to the whole connection. The first request of the other kind "splits" the connection: the
// second server starts, a goroutine distributes the client's frames to both servers, and the connection-wide state is
// translated as follows.
//   - Stream IDs stay as they are, because HTTP/2 allows gaps.
//   - Headers are decoded with their sender's HPACK table, and forwarded as literals, which need no table.
//   - Each server is told the client's whole connection window, up to creditBytes. Dividing the window between the
//     servers would leave a part with an idle server, and a client grants no more until enough has been used. DATA that
//     exceeds the real window is held back, together with the later frames of its stream. All other frames pass.
//   - The client sees only the first server's SETTINGS. Both servers must therefore use FrameBytesMax, WindowBytes and
//     the same limit on streams. The client's SETTINGS are acknowledged once both servers have applied them.
//   - A GOAWAY from one server is forwarded without that server's last stream ID. Otherwise the client would repeat
//     later requests that the other server has already run. Instead, the streams that the sender of the GOAWAY will not
//     serve are refused one by one.
package demux
