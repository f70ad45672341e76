// Package keytree is an ordered map with byte strings as keys. It is a copy-on-write B+ tree that takes little memory
// and causes little work for the garbage collector.
//
// A leaf stores its keys and their data in one byte slice, and leaves out the prefix that each key shares with the
// previous key. So the garbage collector sees only three objects for a leaf of a few dozen keys. A key may also have a
// reference (see Ref), for a value that is too large to be copied along with its leaf.
package keytree
