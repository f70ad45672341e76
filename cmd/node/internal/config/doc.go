// Package config holds the settings of a member. It defines their defaults, validates them, computes the values that
// are derived from them, and logs warnings about dangerous settings when the member starts.
package config
