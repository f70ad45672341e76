// Package config holds the settings of a member: their defaults, their checks, the values that follow from them, and
// the warnings of a start.
//
// Package node exports these types, so their exported methods are public API. What only node needs is a function.
package config
