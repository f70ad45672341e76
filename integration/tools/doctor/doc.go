// Package doctor tests troupectl doctor and troupectl top against real clusters with staged problems.
package doctor
