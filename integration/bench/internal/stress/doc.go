// Package stress has the scenarios a to h, which measure one member under a heavy task.
package stress
