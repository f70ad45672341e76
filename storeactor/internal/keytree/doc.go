// Package keytree is an ordered map of byte strings: a copy-on-write B+ tree that is small and cheap to collect.
//
// A leaf stores its keys and their data in one byte slice, each key without the prefix that it shares with the key
// before it. The garbage collector therefore sees three objects for a few dozen keys. A key may also have a reference,
// for a value that is too large to copy with its leaf.
package keytree
