// Package auto tests --initial-cluster-state=auto with real processes. It has no code outside its tests.
package auto
