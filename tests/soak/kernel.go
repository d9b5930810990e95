// What the kernel charges a process. Files can vanish while they are counted.
package main

import (
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// field returns the number that follows a label at the start of a line, or NaN.
func field(text, label string) float64 {
	number := math.NaN()
	_, rest, _ := strings.Cut(text, "\n"+label)
	fmt.Sscan(rest, &number)
	return number
}

func status(pid int) string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	return string(text)
}

func megabytes(file fs.FileInfo) float64 {
	return float64(file.Sys().(*syscall.Stat_t).Blocks) * 512 / 1e6
}

// diskUsage returns the megabytes in a folder, apart from those in `except`, or NaN if there is no such folder.
func diskUsage(folder, except string) (total float64) {
	filepath.Walk(folder, func(path string, file fs.FileInfo, err error) error {
		if path == except {
			return filepath.SkipDir
		}
		if err == nil {
			total += megabytes(file)
		} else if path == folder {
			total = math.NaN()
		}
		return nil
	})
	return total
}

// openFiles returns the number of descriptors, and the megabytes of the deleted files among them.
func openFiles(pid int) (count, deleted float64) {
	paths, seen := must(filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))), map[uint64]bool{}
	for _, path := range paths {
		if file, err := os.Stat(path); err == nil && file.Mode().IsRegular() {
			if inode := file.Sys().(*syscall.Stat_t); inode.Nlink == 0 && !seen[inode.Ino] {
				seen[inode.Ino] = true
				deleted += megabytes(file)
			}
		}
	}
	return float64(len(paths)), deleted
}
