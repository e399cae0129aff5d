# Subcommands of holdfast for topics.
