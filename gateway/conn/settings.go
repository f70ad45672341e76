package conn

// firstSettings is the SETTINGS frame that a port sends before it knows which server gets the connection.
//
// net/http announces SETTINGS_NO_RFC7540_PRIORITIES=1. That setting must keep the value that it has in the
// connection's first SETTINGS (RFC 9218, section 2.1), and curl closes the connection if it changes. So this frame has
// it too. It is also true of grpc-go, which ignores priorities.
const firstSettings = "\x00\x00\x06\x04\x00\x00\x00\x00\x00" + "\x00\x09\x00\x00\x00\x01"
