// Package mirror tests and measures troupectl make-mirror between real clusters.
package mirror
