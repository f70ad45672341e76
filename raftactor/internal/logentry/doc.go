// Package logentry validates what clients and peers may put into the raft log. That matters because an entry that a
// member cannot decode would stop that member at every start. The package also generates and reads the request IDs of
// entries.
package logentry
