// Package quickstart runs the README's quick start, and the guide to point-in-time restore.
package quickstart
