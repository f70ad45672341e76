// Package config holds the settings of a member: their defaults, their checks, the values that follow from them, and
// the warnings of a start.
package config
