"""Generated command lines: which cluster they reach, and what they change there."""
