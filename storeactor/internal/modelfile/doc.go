// Package modelfile implements dbfile.File in memory, for crash simulations. It knows which commits a crash may forget,
// and lets a test fail a commit at each of its steps. One contract test in package storeactor compares it with bbolt.
package modelfile
