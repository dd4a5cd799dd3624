package rig

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// page is a Markdown file, split at the markers of one benchmark.
type page struct {
	before, section, after string
}

func readPage(path, name string) (page, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return page{}, err
	}
	begin, end := fmt.Sprintf("<!-- bench %s: begin -->\n", name), fmt.Sprintf("<!-- bench %s: end -->\n", name)
	before, rest, _ := strings.Cut(string(text), begin)
	section, after, found := strings.Cut(rest, end)
	if !found {
		return page{}, fmt.Errorf("%s lacks the markers %q and %q", path, strings.TrimSpace(begin), strings.TrimSpace(end))
	}
	return page{before + begin, section, end + after}, nil
}

// replaceSection replaces everything between the markers, so that a section never mixes two runs.
func replaceSection(path, name, section string) error {
	p, err := readPage(path, name)
	if err != nil {
		return err
	}
	return os.WriteFile(path, []byte(p.before+section+p.after), 0o644)
}

// lookUp returns the figure in a column of the row that starts with the key's cells, or 0 if there is none.
func lookUp(section, column string, key []string) float64 {
	var header []string
	for line := range strings.Lines(section) {
		row, inTable := strings.CutPrefix(strings.TrimSpace(line), "|")
		if !inTable {
			header = nil
			continue
		}
		cells := strings.Split(strings.TrimSuffix(row, "|"), "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		if header == nil {
			header = cells
			continue
		}
		index := slices.Index(header, column)
		if index >= len(key) && index < len(cells) && slices.Equal(cells[:len(key)], key) {
			return parseFigure(cells[index])
		}
	}
	return 0
}

var leadingFigure = regexp.MustCompile(`^([\d.]+)(?: / ([\d.]+))?`)

// parseFigure returns the number that starts a cell, or the quotient of a pair such as "1.5 / 3".
func parseFigure(cell string) float64 {
	match := leadingFigure.FindStringSubmatch(cell)
	if match == nil {
		return 0
	}
	value, _ := strconv.ParseFloat(match[1], 64) // 0 on an error
	divisor, err := strconv.ParseFloat(match[2], 64)
	if err != nil {
		return value
	}
	return value / divisor
}
