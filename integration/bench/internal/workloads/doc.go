// Package workloads has short scenarios for watch lag, large puts and mixes of requests.
package workloads
