// Package process manages the settings that apply to the whole process rather than to one member. These include the
// tuning of the garbage collector, the memory limit and the sizes of caches and queues that are derived from it, the
// kernel's timer slack, and GOMAXPROCS.
package process
