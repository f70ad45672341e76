//go:build !go1.27

package conn

// firstSettings is the SETTINGS frame that a port sends before it knows which server gets the connection. It is empty.
const firstSettings = "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
