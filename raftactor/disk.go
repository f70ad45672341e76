package raftactor

import "troupe/raftactor/disk"

// Disk is the seam to the file system; see package disk for its contract.
type Disk = disk.Disk

// OSDisk gives the operating system's file system.
func OSDisk() Disk { return disk.OS() }
