// Package usage counts the cost of calls by client, connection and key prefix, for /debug/clients. It also keeps each
// client's last denial.
//
// Handlers record their calls on their own goroutines, without allocating. The package starts no goroutine and reads no
// clock. Callers pass the time, and old counts expire when they are next accessed.
//
// Clients choose their own names and key prefixes, so there may be any number of them. The tables therefore have a
// fixed size and keep only the names with the highest cost (see table), and no name is used as a metric label.
package usage
