// Package faults measures what clients see when a leader fails or disks are slow.
package faults
