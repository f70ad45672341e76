// Package floods measures what one greedy client does to others.
package floods
