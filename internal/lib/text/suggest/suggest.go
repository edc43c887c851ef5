// Package suggest finds the closest match for a misspelled name.
package suggest

// maxWord is the length in bytes of the longest word that is compared. The cost grows with the
// length, and words may come from any file.
const maxWord = 64

// Nearest returns the index of the name that is most similar to word, or -1 if all differ by more than
// maxChanges. The first name wins a tie.
func Nearest(word string, names []string, maxChanges int) int {
	if len(word) > maxWord {
		return -1
	}
	nearest := -1
	least := maxChanges + 1
	for i, name := range names {
		if d := distance(word, name); d < least {
			nearest = i
			least = d
		}
	}
	return nearest
}

// distance is the Levenshtein distance in bytes: how many have to be inserted, deleted or
// replaced to turn a into b. Only one row of the usual table is kept.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			replaced := diagonal
			if a[i] != b[j] {
				replaced++
			}
			diagonal = row[j+1]
			row[j+1] = min(replaced, row[j]+1, diagonal+1)
		}
	}
	return row[len(b)]
}
