// Package stress has the scenarios that are named by a letter, which measure one member under a heavy task.
package stress
