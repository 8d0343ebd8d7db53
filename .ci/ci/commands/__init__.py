"""The commands of the stages, as text for bash in the repository's root.

shell       combines commands, and names the programs that several modules use
python      the tests of the Python package, and its lists of folders
simulator   seeds, scenarios, deliberate bugs and the TLA+ models
go, java, rust, typescript
            the checks of each SDK
sdks        the checks that concern several SDKs, or compare one with the last release
packages    the checks of the bundle and of a release

A command calls `make` only to install a tool, or for a target that people also run.
"""
