package conn

// firstSettings is the SETTINGS frame that a port sends before it knows which server will get the connection.
//
// The frame contains SETTINGS_NO_RFC7540_PRIORITIES=1, because net/http announces that value later. The setting must
// keep the value that it has in a connection's first SETTINGS frame (RFC 9218, section 2.1), and curl closes the
// connection if it changes. The value is correct for grpc-go too, which ignores priorities.
const firstSettings = "\x00\x00\x06\x04\x00\x00\x00\x00\x00" + "\x00\x09\x00\x00\x00\x01"
