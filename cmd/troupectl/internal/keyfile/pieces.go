package keyfile

import (
	"slices"
	"strings"
)

// pieceLines is the number of lines that parseInPieces normally passes to the YAML library at a time.
const pieceLines = 2000

// rejectedLinesMax is the length from which a rejected piece is not tried again with more lines. Such a piece most
// likely has a mistake, and every further attempt would only delay the error message.
const rejectedLinesMax = 4 * pieceLines

// parseInPieces parses a long file that begins like the output of `troupectl export`, in pieces of about size lines. If
// ok is true, the result is the same as from parseLines. ok is false for any other kind of file, for every file that
// parseLines would reject, and for some files with very long values. The caller then parses the whole file with
// parseLines, so that all error messages come from one place.
//
// The purpose is to save memory: the YAML library builds a tree of the whole document, which is many times larger than
// the text. So each call of the library gets only the header, which ends with the line "keys:", and one piece of the
// remaining lines.
//
// A piece may end in the middle of its last value. So unless the piece ends the file, its last key-value pair is
// dropped, and the next piece begins at that pair's line. This way only the library decides where a pair begins. If the
// library rejects a piece, the piece may have ended inside quotes, so it is tried again with twice as many lines.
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
		case piece.inBraces: // between braces, a line may have several pairs
			return File{}, false
		case err != nil && (isLast || end-start >= rejectedLinesMax):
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

// endOfValue advances end, the line index at which a separately parsed piece of the file ends, past any lines that
// follow a trailing backslash. In an export, those lines continue a multi-line value in double quotes. This is only an
// optimization: it saves parseInPieces from retrying a piece that ends inside such a value.
func endOfValue(lines []string, end int) int {
	for end < len(lines) && strings.HasSuffix(lines[end-1], "\\\n") {
		end++
	}
	return end
}

// repeatsName reports whether two pairs have the same name. It sorts the names, because a map would take several times
// as much memory.
func repeatsName(pairs []Pair) bool {
	names := make([]string, len(pairs))
	for i, pair := range pairs {
		names[i] = pair.Name
	}
	slices.Sort(names)
	return len(slices.Compact(names)) < len(pairs)
}
