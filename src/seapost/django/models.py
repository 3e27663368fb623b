"""Django sends migration signals only to apps that have a models module. Seapost has no models."""
