// Package quickstart runs the README's quick start.
package quickstart
