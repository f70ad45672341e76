// Package httpserver makes the net/http servers for the connections of a conn.Port, with bounds on headers, concurrent
// requests and how slowly a client may read.
package httpserver
