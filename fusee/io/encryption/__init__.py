"""Keys and the cipher of payload encryption. The cipher needs the extra `fusee[encryption]`."""
