"""OceanWay: a metering and billing pipeline for prepaid usage, built on Seapost with five databases."""
