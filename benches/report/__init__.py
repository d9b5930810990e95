"""What benches/all runs, and how it presents the results."""
