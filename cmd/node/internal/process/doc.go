// Package process holds the settings that belong to the whole process rather than to a member: the garbage collector,
// the memory limit and the budget that follows from it, the timer slack and the number of processors.
package process
