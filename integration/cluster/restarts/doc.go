// Package restarts tests what clientv3 sees of rolling restarts and of members that lose their quorum.
package restarts
