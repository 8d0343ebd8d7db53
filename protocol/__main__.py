"""Write the schemas and the SDKs' generated files. README.md explains them."""

from protocol.files import ROOT, generated_files, stale_paths


def main() -> None:
    """Bring each stale file up to date, and print its path."""
    files = generated_files()
    for path in stale_paths(files):
        if path in files:
            (ROOT / path).parent.mkdir(exist_ok=True)
            (ROOT / path).write_text(files[path], encoding="utf-8")
            print(f"wrote {path}")
        else:
            (ROOT / path).unlink()
            print(f"deleted {path}")


if __name__ == "__main__":
    main()
