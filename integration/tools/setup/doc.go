// Package setup tests troupectl init and cert on hosts that are network namespaces. It needs root.
package setup
