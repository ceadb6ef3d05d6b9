// Reads lines with a pattern and a text in Base64. Prints each text in Base64, with its matches in angle brackets.
void main() {
    for (String line; (line = IO.readln()) != null; ) {
        var parts = Arrays.stream(line.split(" ", -1)).map(Base64.getDecoder()::decode).map(String::new).toList();
        IO.println(Base64.getEncoder().encodeToString(parts.get(1).replaceAll(parts.get(0), "<$0>").getBytes()));
    }
}
