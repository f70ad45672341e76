package kubernetes

import (
	"math/rand/v2"
	"time"
)

// podWritePause lies between two writes of a new pod, so that all five fall within 8 s.
const podWritePause = 2 * time.Second

// order returns the object that the n-th update of a resource writes.
type order func(n int) int

// oldestFirst replaces objects in the order of their creation, as events expire.
func oldestFirst(objects int) order {
	return func(n int) int { return n % objects }
}

// shuffled writes each object once in a random order, and then begins again.
func shuffled(objects int) order {
	all := make([]int32, objects)
	for object := range all {
		all[object] = int32(object)
	}
	rand.New(rand.NewPCG(1, 1)).Shuffle(objects, func(a, b int) { all[a], all[b] = all[b], all[a] })
	return func(n int) int { return int(all[n%objects]) }
}

// podLives replaces random pods. Of each podWrites updates, the first writes a new pod, the second the pod that was new
// one podWritePause ago, and so on.
func podLives(pods *resource) order {
	objects := len(pods.revisions)
	replaced := shuffled(objects)
	perPause := max(pods.writesIn(podWritePause)/podWrites, 1)
	return func(n int) int {
		life := n/podWrites - n%podWrites*perPause
		return replaced(life%objects + objects) // the first lives began before the load
	}
}
