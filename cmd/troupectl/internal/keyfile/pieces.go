package keyfile

import (
	"slices"
	"strings"
)

// pieceLines is how many lines the library gets at a time.
const pieceLines = 2000

// parseInPieces returns what parseLines would return for a long file that begins like an export. It returns false for
// any other file, and for each that parseLines would refuse. The caller then parses the whole file, so that there is
// only one source of errors.
//
// The library builds a tree of the whole document, which takes many times the size of the text. So it gets the header,
// which ends with the line "keys:", and one piece of the remaining lines. A piece may end within its last value, so the
// last pair is dropped, and the next piece begins at that pair's line. That way only the library decides where a pair
// begins. A piece that it refuses may have ended within quotes, and is tried again with twice as many lines.
func parseInPieces(lines []string, size int) (file File, ok bool) {
	start := slices.Index(lines, "keys:\n") + 1
	if start == 0 || len(lines) <= start+size {
		return File{}, false
	}
	header := lines[:start]
	file, err := parseLines(header)
	if err != nil {
		return File{}, false
	}
	for length := size; start < len(lines); {
		end := endOfValue(lines, min(start+length, len(lines)))
		piece, err := parseLines(slices.Concat(header, lines[start:end]))
		isLast := end == len(lines)
		switch {
		case piece.inBraces, err != nil && isLast: // between braces, a line may have several pairs
			return File{}, false
		case !isLast && (err != nil || len(piece.Pairs) < 2):
			length = 2 * (end - start)
			continue
		}
		for _, pair := range piece.Pairs {
			pair.Line += start - len(header)
			file.Pairs = append(file.Pairs, pair)
		}
		start, length = end, size
		if !isLast {
			last := len(file.Pairs) - 1
			start, file.Pairs = file.Pairs[last].Line-1, file.Pairs[:last]
		}
	}
	return file, !repeatsName(file.Pairs)
}

// endOfValue moves the end of a piece past the further lines of a value that Entry has written: those of quotedLines
// follow a backslash. It only saves retries.
func endOfValue(lines []string, end int) int {
	for end < len(lines) && strings.HasSuffix(lines[end-1], "\\\n") {
		end++
	}
	return end
}

// repeatsName sorts the names, because a map of them would take several times the memory.
func repeatsName(pairs []Pair) bool {
	names := make([]string, len(pairs))
	for i, pair := range pairs {
		names[i] = pair.Name
	}
	slices.Sort(names)
	return len(slices.Compact(names)) < len(pairs)
}
