package api

// handlerStackBytes is roughly the stack space that a unary handler needs beyond its first frame.
const handlerStackBytes = 3500

// growStack makes the stack of a new goroutine grow right away, while the runtime has five frames to copy instead of
// twenty. That saves 1 to 2 % of a call's CPU time once there are more calls than gRPC has worker goroutines.
//
// Call it with 0. Go checks for stack space on entry to the function, so the stack still grows, and the early return
// avoids even clearing the array.
//
//go:noinline
func growStack(touch int) byte {
	if touch == 0 {
		return 0
	}
	var frame [handlerStackBytes]byte
	frame[touch] = 1
	return frame[touch/2]
}
